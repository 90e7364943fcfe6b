import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { describeEscapedCells } from '@tidemark/wire/csv';
import { AllGroups } from './all-groups.tsx';
import type { Refusal } from './api.ts';
import { PERIODS, type PeriodRule, csvOf, fieldsOf, measuresOf, monthRange, periodOf } from './groups.ts';
import { here, route } from './state.ts';
import { Bars, Headline, OverTime } from './total-charts.tsx';
import { Choice, type NamedTotal, type Part, Rows, type Search, queryTotal, useQuery, useRanking } from './totals.tsx';
import { Card, PageLink, Warning } from './widgets.tsx';

const WHOLE = 'whole range';
const BARS_MAX = 10;
const MONTHS = ['This month', 'Last month'];

/** Queries one total. All its state is in the URL. */
export function Explorer({ total }: { total: NamedTotal }) {
  const [period, fields, measures] = [periodOf(total.rule), fieldsOf(total.rule), measuresOf(total.rule)];
  const windows = period ? [...Object.keys(PERIODS).slice(Object.keys(PERIODS).indexOf(period.every)), WHOLE] : [];
  const state: Partial<Record<string, string>> = Object.fromEntries(route().query);
  const { from, to, q, field = fields[0], by = fields[0], window = windows[0], measure = measures[0]! } = state;
  const isListing = state.page !== undefined && by !== undefined;
  const parameters = {
    from,
    to,
    by,
    window: window === WHOLE ? undefined : window,
    where: q && field ? JSON.stringify({ [field]: q }) : undefined,
  };
  // An input that was typed in ignores its default. After a link, it would show another range than the charts have.
  const form = useRef<HTMLFormElement>(null);
  useLayoutEffect(() => form.current?.reset(), [from, to, q]);
  /** Another query has other rows, so their list begins again. */
  const linkTo = (changes: Record<string, string>) => here({ ...changes, page: isListing ? '1' : null });
  const choice = (label: string, name: string, of: readonly string[], chosen: string | undefined) =>
    of.length > 1 && (
      <label>
        {label}
        <Choice label={label} of={of} chosen={chosen} choose={(value) => (location.hash = linkTo({ [name]: value }))} />
      </label>
    );
  const input = (label: string, name: string, type: 'date' | 'search') => (
    <label>
      {label}
      <input form="filters" name={name} type={type as 'date'} defaultValue={state[name] ?? ''} autocomplete="off" />
    </label>
  );
  const month = (label: string, monthsAgo: number) => {
    const range = monthRange(period?.zone ?? 'UTC', Date.now(), monthsAgo);
    return (
      <a class="button" href={linkTo(range)} aria-current={range.from === from && range.to === to}>
        {label}
      </a>
    );
  };
  const apply = (event: SubmitEvent) => {
    event.preventDefault();
    location.hash = linkTo(Object.fromEntries(new FormData(event.target as HTMLFormElement)) as Record<string, string>);
  };
  return (
    <>
      <div class="card filters">
        {period && [input('From', 'from', 'date'), input('To (excluded)', 'to', 'date')]}
        {period && <div class="months">{MONTHS.map(month)}</div>}
        {choice('Search in', 'field', fields, field)}
        {field && input('Search', 'q', 'search')}
        <form id="filters" ref={form} onSubmit={apply}>
          <button class="primary">Apply</button>
        </form>
        <hr />
        {choice('Window', 'window', windows, window)}
        {choice('Group by', 'by', fields, by)}
        {choice('Measure', 'measure', measures, measure)}
        <Download key={location.hash} total={total} asked={parameters} />
      </div>
      {isListing ? (
        <AllGroups total={total} asked={parameters} measure={measure} field={field} q={field && q} />
      ) : (
        <div class="pair totals">
          {(parameters.window || (period && by)) && <Timeline total={total} asked={parameters} measure={measure} />}
          <TopTen total={total} asked={parameters} measure={measure} field={field} q={field && q} />
        </div>
      )}
    </>
  );
}

const Timeline = ({ total, asked: parameters, measure }: Part) => (
  <Card title={parameters.window ? `${measure} by ${parameters.window}` : measure}>
    <Rows of={useQuery(total, { ...parameters, by: undefined })}>
      {({ rows }) =>
        parameters.window ? (
          <OverTime rows={rows} measure={measure} every={parameters.window as PeriodRule['every']} />
        ) : (
          <div class="over-time">
            <Headline rows={rows} measure={measure} />
          </div>
        )
      }
    </Rows>
  </Card>
);

function TopTen(props: Part & Search) {
  const { measure, q } = props;
  const { found, by, isPartial, rows } = useRanking(props, BARS_MAX);
  const linkOf = (key: string | null) => here({ field: by, q: key });
  const hasMore = found.value?.more || rows.length > BARS_MAX;
  return (
    <Card
      title={isPartial ? `${by} contains "${q}"` : by ? `Top ten: ${by}` : measure}
      aside={hasMore && <PageLink to={{ page: '1' }} text="List all" />}
    >
      <Rows of={found}>
        {() => {
          if (rows.length === 0) return <p class="empty">Nothing matches.</p>;
          return <Bars rows={rows.slice(0, BARS_MAX)} measure={measure} linkOf={linkOf} />;
        }}
      </Rows>
    </Card>
  );
}

/** Saves every row by window and group, with all measures. */
function Download({ total, asked: parameters }: Omit<Part, 'measure'>) {
  const [state, setState] = useState<{ isBusy?: true; warning?: string | null; escapedCells?: number }>({});
  const save = async () => {
    setState({ isBusy: true });
    const { rows, warning } = await queryTotal(total, parameters);
    if (rows.length === 0) throw new Error('no event matches');
    const { text, escapedCells } = csvOf(rows);
    const href = URL.createObjectURL(new Blob([text], { type: 'text/csv' }));
    Object.assign(document.createElement('a'), { href, download: `${total.name}.csv` }).click();
    URL.revokeObjectURL(href);
    setState({ warning, escapedCells });
  };
  const failed = ({ message }: Refusal) => setState({ warning: `Nothing was saved: ${message}` });
  return (
    <>
      <button disabled={state.isBusy} onClick={() => save().catch(failed)}>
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
