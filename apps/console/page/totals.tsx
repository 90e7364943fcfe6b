import { useState } from 'preact/hooks';
import { path, search } from './api.ts';
import { type Decimal, ZERO, compare, decimalText, higher, lower, shareOf } from './decimal.ts';
import { documentsOf, useDocuments } from './folded.ts';
import {
  type Group,
  type Measure,
  PERIODS,
  type PeriodRule,
  type TotalRule,
  groupOf,
  measuresOf,
  periodNamer,
  periodsOf,
} from './groups.ts';
import { count, counted, jsonText, visible } from './text.ts';
import { Card, Link, Loaded, Text, Warning } from './widgets.tsx';

const BARS_MAX = 10;
const PERIODS_MAX = 400;

const isPeriod = (by: string | PeriodRule): by is PeriodRule => typeof by !== 'string';

function described({ by = [], where }: TotalRule): string {
  const groupings = by.map((one) =>
    isPeriod(one) ? `${one.every} of ${one.field ?? 'arrival'} (${one.zone ?? 'UTC'})` : one,
  );
  return `${by.length > 0 ? `By ${groupings.join(' and ')}` : 'Of all events'}${where ? `, where ${jsonText(where)}` : ''}`;
}

/** One total of a table: over time if it has a period, and otherwise its largest groups. */
export function Total({ stream, name, rule }: { stream: string; name: string; rule: TotalRule }) {
  const found = useDocuments(stream, () => search(documentsOf(stream, name), null, null, Infinity), name);
  const measures = measuresOf(rule);
  const [chosen, choose] = useState(rule.sum?.length ? 1 : 0);
  const measure = measures[chosen]!;
  const place = path`#/streams/${stream}/documents/${name}`;
  const at = rule.by?.findIndex(isPeriod) ?? -1;
  const choice = (
    <Choice label={`Measure of ${name}`} of={measures.map((one) => one.name)} chosen={chosen} choose={choose} />
  );
  return (
    <Card title={name} aside={measures.length > 1 ? choice : <span class="muted">count</span>}>
      <p class="note">
        <Text of={described(rule)} />
      </p>
      <Loaded of={found}>
        {({ items, next, warning }) => {
          if (items.length === 0 && next === null)
            return warning ? <Warning of={warning} /> : <p class="empty">No event has been counted yet.</p>;
          const groups = items.map((one) => groupOf(one, rule, measure));
          return (
            <>
              <Warning of={warning} />
              {next !== null && (
                <p class="notice warn">
                  This is only a part of the total: its first {counted(items.length, 'group')}, in the order of their
                  ids.
                </p>
              )}
              {at < 0 ? (
                <Bars groups={groups} place={place} />
              ) : (
                <OverTime groups={groups} measure={measure} at={at} rule={rule.by![at] as PeriodRule} />
              )}
              <footer>
                <span>
                  {next !== null && 'At least '}
                  {counted(items.length, 'group')}
                  {at < 0 && items.length > BARS_MAX && `; these are the ${BARS_MAX} highest`}
                </span>
                <a href={place}>Show all</a>
              </footer>
            </>
          );
        }}
      </Loaded>
    </Card>
  );
}

const Choice = (props: { label: string; of: readonly string[]; chosen: number; choose: (index: number) => void }) => (
  <select aria-label={visible(props.label)} onChange={(event) => props.choose(event.currentTarget.selectedIndex)}>
    {props.of.map((name, i) => (
      <option selected={i === props.chosen}>{visible(name.slice(0, 60))}</option>
    ))}
  </select>
);

/** Places bars on an axis that includes 0, in percent. */
function axisOf(amounts: readonly Decimal[]) {
  const [low, high] = [amounts.reduce(lower, ZERO), amounts.reduce(higher, ZERO)];
  const zero = shareOf(ZERO, low, high);
  const barOf = (amount: Decimal) => {
    const end = shareOf(amount, low, high);
    return { start: `${Math.min(zero, end)}%`, size: `${Math.abs(end - zero)}%` };
  };
  return { low, high, barOf };
}

function Bars({ groups, place }: { groups: readonly Group[]; place: string }) {
  const highest = groups
    .toSorted(({ amount: a }, { amount: b }) => (a && b ? compare(b, a) : Number(!a) - Number(!b)))
    .slice(0, BARS_MAX);
  const { barOf } = axisOf(highest.flatMap(({ amount }) => amount ?? []));
  return (
    <ol class="bars">
      {highest.map(({ id, keys, amount }) => (
        <li key={id}>
          <Link to={place + path`/${id}`} text={keys.length > 0 ? keys.join(' · ') : id} />
          <div>{amount && <i style={{ marginLeft: barOf(amount).start, width: barOf(amount).size }} />}</div>
          <b>{amount ? decimalText(amount) : '–'}</b>
        </li>
      ))}
    </ol>
  );
}

const CHOICES_MAX = 200;

/** A column for each period. Groups that differ in other members are combined, unless one of them is chosen. */
function OverTime(props: { groups: readonly Group[]; measure: Measure; at: number; rule: PeriodRule }) {
  const { groups, measure, at, rule } = props;
  const [only, setOnly] = useState<string | null>(null);
  const [pointedMs, point] = useState<number | null>(null);
  const restOf = ({ keys }: Group) => keys.toSpliced(at, 1).join(' · ');
  const rests = [...new Set(groups.map(restOf))].sort();
  const all = periodsOf(only === null ? groups : groups.filter((one) => restOf(one) === only), at, measure);
  const periods = all.periods.slice(-PERIODS_MAX);
  const [first, last, nameOf] = [periods[0], periods.at(-1), periodNamer(rule)];
  const pointed = periods.find(({ startMs }) => startMs === pointedMs) ?? last;
  const { low, high, barOf } = axisOf(periods.map(({ amount }) => amount));
  const periodMs = PERIODS[rule.every].ms;
  const percentOf = (ms: number) => `${(100 * ms) / (last!.startMs + periodMs - first!.startMs)}%`;
  return (
    <div class="over-time">
      <div class="spread">
        <p data-fact="Period">
          {pointed ? (
            <>
              <strong>{decimalText(pointed.amount)}</strong> <time>{nameOf(pointed.startMs)}</time>
            </>
          ) : (
            'No period has this amount.'
          )}
        </p>
        {rests.length > 1 && rests.length <= CHOICES_MAX && (
          <Choice
            label="Groups"
            of={[`all ${rests.length} together`, ...rests]}
            chosen={only === null ? 0 : rests.indexOf(only) + 1}
            choose={(index) => setOnly(rests[index - 1] ?? null)}
          />
        )}
      </div>
      {first && last && (
        <div class="plot">
          <div class="y">
            <span>{decimalText(high)}</span>
            <span>{decimalText(low)}</span>
          </div>
          <div class="columns" role="img" aria-label={`A chart of ${counted(periods.length, rule.every)}`}>
            {periods.map(({ startMs, amount }) => (
              <div
                key={startMs}
                class={startMs === pointed?.startMs ? 'pointed' : undefined}
                title={`${nameOf(startMs)}: ${decimalText(amount)}`}
                style={{ left: percentOf(startMs - first.startMs), width: percentOf(periodMs) }}
                onPointerEnter={() => point(startMs)}
              >
                <i style={{ bottom: barOf(amount).start, height: barOf(amount).size }} />
              </div>
            ))}
          </div>
          <div class="x">
            <span>{nameOf(first.startMs)}</span>
            {last !== first && <span>{nameOf(last.startMs)}</span>}
          </div>
        </div>
      )}
      {all.periods.length > PERIODS_MAX && (
        <p class="muted">
          The last {PERIODS_MAX} of {count(all.periods.length)} periods are drawn.
        </p>
      )}
      {all.undated.length > 0 && (
        <p class="notice warn">Not drawn: {counted(all.undated.length, 'group')} of events without a time.</p>
      )}
    </div>
  );
}
