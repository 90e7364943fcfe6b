import { useState } from 'preact/hooks';
import type { QueryParameters } from '@tidemark/wire/responses';
import { type Decimal, ZERO, decimalText, shareOf, ticksOf } from './decimal.ts';
import { PERIODS, type PeriodRule, type Row, amountOf, combineRows, keysOf, selectDrawn } from './groups.ts';
import { count, counted } from './text.ts';
import { Link } from './widgets.tsx';

/** Places bars on an axis that includes 0, in percent. */
function axisOf(amounts: readonly Decimal[]) {
  const ticks = ticksOf(amounts);
  const barOf = (amount: Decimal) => {
    const [zero, end] = [ZERO, amount].map((value) => shareOf(value, ticks[0]!, ticks.at(-1)!)) as [number, number];
    return { start: `${Math.min(zero, end)}%`, size: `${Math.abs(end - zero)}%` };
  };
  return { ticks, barOf };
}

/** A search field cannot ask for a missing or empty value, so such a group is no link. */
export function GroupName({ of, linkOf }: { of: string | null | undefined; linkOf: (key: string) => string }) {
  if (of) return <Link to={linkOf(of)} text={of} />;
  return <span>{of === undefined ? 'all' : of === null ? '(missing)' : '(empty)'}</span>;
}

export function Bars(props: { rows: readonly Row[]; measure: string; linkOf: (key: string) => string }) {
  const bars = props.rows.map((row) => ({ keys: keysOf(row), amount: amountOf(row, props.measure) }));
  const { barOf } = axisOf(bars.flatMap(({ amount }) => amount ?? []));
  return (
    <ol class="bars">
      {bars.map(({ keys, amount }) => (
        <li key={JSON.stringify(keys)}>
          <GroupName of={keys[0]} linkOf={props.linkOf} />
          <div>{amount && <i style={{ marginLeft: barOf(amount).start, width: barOf(amount).size }} />}</div>
          <b>{amount ? decimalText(amount) : '–'}</b>
        </li>
      ))}
    </ol>
  );
}

/** The figure of a query's whole range, including periods that the chart has no room for. */
export function Headline({
  rows,
  measure,
  since,
}: {
  rows: readonly Row[];
  measure: string;
  since?: string | undefined;
}) {
  const amount = combineRows(rows, measure);
  return (
    <p data-fact="Range">
      <strong>{amount ? decimalText(amount) : '–'}</strong> {since ? `since ${since}` : 'in the whole range'}
    </p>
  );
}

/** A column for each of the newest rows of a query by window. */
export function OverTime({
  rows,
  measure,
  every,
  range,
  since,
}: {
  rows: readonly Row[];
  measure: string;
  every: PeriodRule['every'];
  range: QueryParameters;
  /** The start of a range that the user did not choose. */
  since?: string | undefined;
}) {
  const [pointedMs, point] = useState<number | null>(null);
  const all = rows.flatMap((row) => {
    const [start] = keysOf(row);
    const amount = amountOf(row, measure);
    if (!start || !amount) return [];
    const name = start.slice(0, PERIODS[every].chars).replace('T', ' ');
    return [{ startMs: Date.parse(start), name, amount }];
  });
  const periods = selectDrawn(all, every, range, Date.now());
  const [first, last] = [periods[0], periods.at(-1)];
  if (!first || !last) return <p class="empty">No period has this amount.</p>;
  const pointed = periods.find(({ startMs }) => startMs === pointedMs) ?? last;
  const { ticks, barOf } = axisOf(periods.map(({ amount }) => amount));
  const percentOf = (ms: number) => `${(100 * ms) / (last.startMs + PERIODS[every].ms - first.startMs)}%`;
  const at = periods.indexOf(pointed);
  const onKeyDown = (event: KeyboardEvent) => {
    const targets = { ArrowLeft: at - 1, ArrowDown: at - 1, ArrowRight: at + 1, ArrowUp: at + 1, Home: 0 };
    const to = { ...targets, End: periods.length - 1 }[event.key];
    if (to === undefined || event.altKey) return;
    event.preventDefault();
    point((periods[to] ?? pointed).startMs);
  };
  return (
    <div class="over-time">
      <div class="figures">
        <Headline since={since} rows={rows} measure={measure} />
        <p data-fact="Period" class="muted">
          <time>{pointed.name}</time>: {decimalText(pointed.amount)}
        </p>
      </div>
      <div class="plot">
        <div class="y">
          {ticks.toReversed().map((tick) => (
            <span>{decimalText(tick)}</span>
          ))}
        </div>
        <div
          class="columns"
          role="slider"
          tabIndex={0}
          aria-valuemin={0}
          aria-valuemax={periods.length - 1}
          aria-valuenow={at}
          aria-valuetext={`${pointed.name}: ${decimalText(pointed.amount)}`}
          onKeyDown={onKeyDown}
          aria-label={`A chart of ${counted(periods.length, every)}`}
          style={{ backgroundSize: `100% ${100 / (ticks.length - 1)}%` }}
        >
          {periods.map(({ startMs, name, amount }) => (
            <div
              key={startMs}
              class={startMs === pointed.startMs ? 'pointed' : undefined}
              title={`${name}: ${decimalText(amount)}`}
              style={{ left: percentOf(startMs - first.startMs), width: percentOf(PERIODS[every].ms) }}
              onPointerEnter={() => point(startMs)}
            >
              <i style={{ bottom: barOf(amount).start, height: barOf(amount).size }} />
            </div>
          ))}
        </div>
        <div class="x">
          <span>{first.name}</span>
          {last !== first && <span>{last.name}</span>}
        </div>
      </div>
      {all.length > periods.length && (
        <p class="muted">
          The chart has {count(periods.length)} of {count(all.length)} periods. The figure covers all, from{' '}
          {all[0]!.name} to {all.at(-1)!.name}.
        </p>
      )}
    </div>
  );
}
