import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks';
import { describeEscapedCells } from '@tidemark/wire/csv';
import type { QueryParameters } from '@tidemark/wire/responses';
import { AllGroups } from './all-groups.tsx';
import type { Refusal } from './api.ts';
import { Choice, Filter, filtered } from './filters.tsx';
import { PERIODS, type PeriodRule, csvOf, fieldsOf, keysOf, measuresOf, monthRange, periodOf } from './groups.ts';
import { route, useLoad } from './state.ts';
import { count, counted, visible } from './text.ts';
import { Bars, Headline, OverTime } from './total-charts.tsx';
import { type NamedTotal, type Part, Rows, queryTotal, useQuery } from './totals.tsx';
import { fetchWarnings, Warnings } from './warnings.tsx';
import { Card, Link, Text, Warning } from './widgets.tsx';

const WHOLE = 'whole range';
const BARS_MAX = 10;
const EMPTY_RANGE = 'The range is empty: To is excluded, so it must be after From.';
const MONTHS = ['This month', 'Last month'];

/** Queries one total. Every card and the download have the same parameters, which are those that the fields show. */
export function Explorer({ total }: { total: NamedTotal }) {
  const [period, fields, measures] = [periodOf(total.rule), fieldsOf(total.rule), measuresOf(total.rule)];
  const windows = period ? [...Object.keys(PERIODS).slice(Object.keys(PERIODS).indexOf(period.every)), WHOLE] : [];
  const { query } = route();
  const chosen = (name: string, of: readonly string[]) => of.find((option) => option === query.get(name)) ?? of[0];
  const [window, by, measure] = [chosen('window', windows), chosen('by', fields), chosen('measure', measures)!];
  const nameOf = (field: string) => (field === fields[0] ? 'q' : `q.${field}`);
  const searches = fields.map((field) => [field, query.get(nameOf(field)) ?? ''] as const).filter(([, text]) => text);
  const parameters = {
    from: (period && query.get('from')) || undefined,
    to: (period && query.get('to')) || undefined,
    by,
    window: window === WHOLE ? undefined : window,
    where: searches.length > 0 ? JSON.stringify(Object.fromEntries(searches)) : undefined,
  };
  const part = { total, asked: parameters, measure };
  const linkOf = (key: string) => filtered({ [nameOf(by!)]: key, list: null, sort: null });
  const [card, hasPartialDate] = usePartialDate();
  const rangeCheck = useRangeCheck(total, parameters);
  const dateProblem = hasPartialDate ? 'Complete the date, or clear it.' : rangeCheck.problem;
  const isReady = rangeCheck.isChecked && dateProblem === null;
  useFocusOnSwitch(query.has('list'));

  const choice = (label: string, name: string, of: readonly string[]) =>
    of.length > 1 && (
      <label>
        {label}
        <Choice
          label={label}
          of={of}
          chosen={chosen(name, of)}
          choose={(value) => (location.hash = filtered({ [name]: value }))}
        />
      </label>
    );
  const input = (label: string, name: string, type: 'date' | 'search') => (
    <label>
      <Text of={label} max={40} />
      <Filter name={name} label={visible(label)} type={type} placeholder="all" />
    </label>
  );
  const month = (label: string, monthsAgo: number) => {
    const range = monthRange(period?.zone ?? 'UTC', Date.now(), monthsAgo);
    const isCurrent = range.from === parameters.from && range.to === parameters.to;
    return (
      <a class="button" href={filtered(range)} aria-current={isCurrent}>
        {label}
      </a>
    );
  };
  const results =
    query.has('list') && by !== undefined ? (
      <AllGroups {...part} linkOf={linkOf} />
    ) : (
      <div class="pair totals">
        {(parameters.window || (period && by)) && <Timeline {...part} />}
        <TopTen {...part} linkOf={linkOf} />
      </div>
    );
  return (
    <>
      <div class="card filters" ref={card}>
        {period && [input('From', 'from', 'date'), input('To (excluded)', 'to', 'date')]}
        {period && <div class="months">{MONTHS.map(month)}</div>}
        {fields.map((field) => input(field, nameOf(field), 'search'))}
        <hr />
        {choice('Window', 'window', windows)}
        {choice('Group by', 'by', fields)}
        {choice('Measure', 'measure', measures)}
        <Download total={total} asked={parameters} isOff={dateProblem !== null} />
      </div>
      {searches.map(([field, text]) => (
        <Similar key={field} {...part} field={field} text={text} name={nameOf(field)} />
      ))}
      <Warning of={dateProblem} />
      {isReady && <Warnings of={subjectOf(total, parameters)} />}
      {isReady && results}
    </>
  );
}

/** The window changes no warning. */
const subjectOf = ({ stream, name }: NamedTotal, parameters: QueryParameters) => ({
  ...parameters,
  window: null,
  stream,
  total: name,
  outside: 1,
});

/** Each card would show the same refusal. Times are left to the fold-worker, which knows their zone. */
function useRangeCheck(total: NamedTotal, { from, to }: QueryParameters) {
  const areDates = [from, to].every((bound) => bound === undefined || /^\d{4}-\d\d-\d\d$/.test(bound));
  const check = async () => areDates || queryTotal(total, { from, to });
  const { value, error } = useLoad(check, JSON.stringify([from, to]), null);
  if (areDates) return { isChecked: true, problem: from && to && from >= to ? EMPTY_RANGE : null };
  return { isChecked: (value ?? error) !== undefined, problem: error?.status === 400 ? error.message : null };
}

/** The link between the charts and the list goes with its card, so the link back takes over its focus. */
function useFocusOnSwitch(isListed: boolean): void {
  const wasListed = useRef(isListed);
  useLayoutEffect(() => {
    const hasLostFocus = wasListed.current !== isListed && document.activeElement === document.body;
    wasListed.current = isListed;
    if (hasLostFocus) document.querySelector<HTMLElement>('.switch')?.focus();
  }, [isListed]);
}

/** A date that is typed in part has the value of an empty field, and fires no `input`. */
function usePartialDate() {
  const card = useRef<HTMLDivElement>(null);
  const [isPartial, setPartial] = useState(false);
  const check = () => setPartial(card.current?.querySelector('input:invalid') != null);
  useEffect(check);
  useEffect(() => card.current?.addEventListener('keyup', check), []);
  return [card, isPartial] as const;
}

/** A filter is exact, since a looser one could add up other customers. This offers the values that contain its text. */
function Similar(props: Part & { field: string; text: string; name: string }) {
  const { total, asked: parameters, field, text, name } = props;
  const range = { from: parameters.from, to: parameters.to, by: field };
  const findSimilar = async () => {
    const exact = await queryTotal(total, { ...range, where: JSON.stringify({ [field]: text }) });
    if (exact.rows.length > 0) return [];
    const keys = (await queryTotal(total, range)).rows.flatMap((row) => keysOf(row)[0] ?? []);
    return keys.filter((key) => key !== text && key.toLowerCase().includes(text.trim().toLowerCase()));
  };
  const { value: keys = [] } = useLoad(findSimilar, JSON.stringify([range, text]), null);
  if (keys.length === 0) return null;
  return (
    <p class="notice chips" aria-label="Similar values">
      <Text of={`The filter is exact. Similar to "${text}":`} />
      {keys.slice(0, BARS_MAX).map((key) => (
        <Link to={filtered({ [name]: key })} text={key} />
      ))}
      {keys.length > BARS_MAX && `and ${count(keys.length - BARS_MAX)} more`}
    </p>
  );
}

const Timeline = ({ total, asked: parameters, measure }: Part) => (
  <Card title={parameters.window ? `${measure} by ${parameters.window}` : measure}>
    <Rows of={useQuery(total, { ...parameters, by: undefined })}>
      {({ rows }) =>
        parameters.window ? (
          <OverTime rows={rows} measure={measure} every={parameters.window as PeriodRule['every']} range={parameters} />
        ) : (
          <div class="over-time">
            <Headline rows={rows} measure={measure} />
          </div>
        )
      }
    </Rows>
  </Card>
);

function TopTen({ total, asked: parameters, measure, linkOf }: Part & { linkOf: (key: string) => string }) {
  const found = useQuery(total, { ...parameters, window: undefined, order: `-${measure}`, limit: `${BARS_MAX}` });
  const listAll = (
    <a class="button switch" href={filtered({ list: 'all' })}>
      List all
    </a>
  );
  return (
    <Card title={parameters.by ? `Top ten: ${parameters.by}` : measure} aside={parameters.by && listAll}>
      <Rows of={found}>{({ rows }) => <Bars rows={rows} measure={measure} linkOf={linkOf} />}</Rows>
    </Card>
  );
}

interface Downloaded {
  /** The parameters that it is about. */
  readonly key: string;
  readonly isBusy?: true;
  readonly warning?: string | null;
  readonly escapedCells?: number;
}

/** Saves every row by window and group, with all measures. */
function Download({ total, asked: parameters, isOff }: { total: NamedTotal; asked: QueryParameters; isOff: boolean }) {
  const key = JSON.stringify(parameters);
  const shownKey = useRef(key);
  shownKey.current = key;
  const [last, setLast] = useState<Downloaded>({ key });
  const state = last.key === key ? last : { key };
  const save = async (): Promise<Downloaded> => {
    // The check comes first, because it gives the fold a moment to count the stored events.
    const { length } = await fetchWarnings(subjectOf(total, parameters));
    const { rows } = await queryTotal(total, parameters);
    if (shownKey.current !== key) return { key: shownKey.current, warning: 'Nothing was saved: the filters changed' };
    if (rows.length === 0) throw new Error('no event matches');
    const { text, escapedCells } = csvOf(rows);
    const href = URL.createObjectURL(new Blob([text], { type: 'text/csv' }));
    Object.assign(document.createElement('a'), { href, download: `${total.name}.csv` }).click();
    URL.revokeObjectURL(href);
    // The warnings on the page may be older than the file.
    dispatchEvent(new Event('refresh'));
    const warning = length > 0 ? `The file may be incomplete: see the ${counted(length, 'warning')} below.` : null;
    return { key, warning, escapedCells };
  };
  const start = async () => {
    if (isOff || state.isBusy) return;
    setLast({ key, isBusy: true });
    setLast(await save().catch(({ message }: Refusal) => ({ key, warning: `Nothing was saved: ${message}` })));
  };
  return (
    <>
      <button aria-disabled={isOff || state.isBusy} onClick={start}>
        {state.isBusy ? 'Loading…' : 'Download CSV'}
      </button>
      <Warning of={state.warning} />
      {state.escapedCells ? (
        <p class="notice" role="status">
          {describeEscapedCells(state.escapedCells)}. <code>tidemark query --json</code> prints the exact values.
        </p>
      ) : null}
    </>
  );
}
