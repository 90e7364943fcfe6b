import { useState } from 'preact/hooks';
import { type Decimal, ZERO, decimalText, shareOf, ticksOf } from './decimal.ts';
import { PERIODS, type PeriodRule, type Row, amountOf, combineRows, keysOf } from './groups.ts';
import { count, counted } from './text.ts';
import { Link } from './widgets.tsx';

const PERIODS_MAX = 400;

/** Places bars on an axis that includes 0, in percent. */
function axisOf(amounts: readonly Decimal[]) {
  const ticks = ticksOf(amounts);
  const barOf = (amount: Decimal) => {
    const [zero, end] = [ZERO, amount].map((value) => shareOf(value, ticks[0]!, ticks.at(-1)!)) as [number, number];
    return { start: `${Math.min(zero, end)}%`, size: `${Math.abs(end - zero)}%` };
  };
  return { ticks, barOf };
}

export function Bars(props: { rows: readonly Row[]; measure: string; linkOf: (key: string | null) => string }) {
  const bars = props.rows.map((row) => ({ keys: keysOf(row), amount: amountOf(row, props.measure) }));
  const { barOf } = axisOf(bars.flatMap(({ amount }) => amount ?? []));
  return (
    <ol class="bars">
      {bars.map(({ keys, amount }) => (
        <li key={JSON.stringify(keys)}>
          <Link to={props.linkOf(keys[0] ?? null)} text={keys.length > 0 ? (keys[0] ?? '(missing)') : 'all'} />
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
  since,
}: {
  rows: readonly Row[];
  measure: string;
  every: PeriodRule['every'];
  /** The start of a range that the user did not choose. */
  since?: string | undefined;
}) {
  const [pointedMs, point] = useState<number | null>(null);
  const periods = rows.slice(-PERIODS_MAX).flatMap((row) => {
    const [start] = keysOf(row);
    const amount = amountOf(row, measure);
    if (!start || !amount) return [];
    const name = start.slice(0, PERIODS[every].chars).replace('T', ' ');
    return [{ startMs: Date.parse(start), name, amount }];
  });
  const [first, last] = [periods[0], periods.at(-1)];
  if (!first || !last) return <p class="empty">No period has this amount.</p>;
  const pointed = periods.find(({ startMs }) => startMs === pointedMs) ?? last;
  const { ticks, barOf } = axisOf(periods.map(({ amount }) => amount));
  const percentOf = (ms: number) => `${(100 * ms) / (last.startMs + PERIODS[every].ms - first.startMs)}%`;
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
          role="img"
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
      {rows.length > PERIODS_MAX && (
        <p class="muted">
          The last {PERIODS_MAX} of {count(rows.length)} periods are drawn.
        </p>
      )}
    </div>
  );
}
