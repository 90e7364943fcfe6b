import type { ComponentChildren as Children } from 'preact';
import { useState } from 'preact/hooks';
import type { QueryParameters, QueryResponse } from '@tidemark/wire/responses';
import { get, path, withQuery } from './api.ts';
import { Choice } from './filters.tsx';
import { stampOf } from './folded.ts';
import { type TotalRule, fieldsOf, measuresOf, periodOf, recentFrom, startOfLastTwoMonths } from './groups.ts';
import { type Loading, paced, useChanging } from './state.ts';
import { jsonText } from './text.ts';
import { Bars, OverTime } from './total-charts.tsx';
import { Warnings } from './warnings.tsx';
import { Card, Loaded, Text } from './widgets.tsx';

export interface NamedTotal {
  readonly stream: string;
  readonly name: string;
  readonly rule: TotalRule;
}

/** What a card of the explorer shows. */
export type Part = { total: NamedTotal; asked: QueryParameters; measure: string };

type Queried = QueryResponse<unknown> & { readonly asked: QueryParameters };

export async function queryTotal({ stream, name }: NamedTotal, parameters: QueryParameters): Promise<Queried> {
  const place = withQuery(path`/v1/streams/${stream}/totals/${name}`, parameters);
  return { ...(await get<QueryResponse<unknown>>('fold-worker', place)), asked: parameters };
}

/** Runs a query, and again after more of the stream was folded. If it has no rows, `otherwise` is run. */
export function useQuery(
  total: NamedTotal,
  parameters: QueryParameters,
  otherwise?: QueryParameters,
): Loading<Queried> {
  const load = async () => {
    const found = await queryTotal(total, parameters);
    return found.rows.length === 0 && otherwise ? queryTotal(total, otherwise) : found;
  };
  return useChanging(
    () => stampOf(total.stream),
    load,
    jsonText(parameters),
    ({ groups_read }) => paced(Number(groups_read) / 10),
  );
}

export const Rows = ({ of, children }: { of: Loading<Queried>; children: (found: Queried) => Children }) => (
  <Loaded of={of}>
    {(found) => (found.rows.length > 0 ? children(found) : <p class="empty">No such event has been counted.</p>)}
  </Loaded>
);

export function described({ by = [], where }: TotalRule): string {
  const groupings = by.map((grouping) =>
    typeof grouping === 'string'
      ? grouping
      : `${grouping.every} of ${grouping.field ?? 'arrival'} (${grouping.zone ?? 'UTC'})`,
  );
  return `${by.length > 0 ? `By ${groupings.join(' and ')}` : 'Of all events'}${where ? `, where ${jsonText(where)}` : ''}`;
}

/** One total on the page of its table: its newest periods if it has any, and otherwise its top ten. */
export function Total({ total, explorer }: { total: NamedTotal; explorer: string }) {
  const { name, rule } = total;
  const [measure, choose] = useState(measuresOf(rule)[0]!);
  const [period, [by]] = [periodOf(rule), fieldsOf(rule)];
  const always = period && { window: period.every };
  const parameters = period
    ? { ...always, from: recentFrom(period, Date.now()) }
    : { by, order: `-${measure}`, limit: '10' };
  const found = useQuery(total, parameters, always);
  const from = found.value?.asked.from;
  const exploreFrom = period?.every === 'day' ? startOfLastTwoMonths(found.value?.rows ?? [], Date.now()) : from;
  return (
    <Card
      title={name}
      aside={<Choice label={`Measure of ${name}`} of={measuresOf(rule)} chosen={measure} choose={choose} />}
    >
      <p class="note">
        <Text of={described(rule)} />
      </p>
      {/* They cover all time, since the overview leads here for flawed events of any age. */}
      <Warnings of={{ stream: total.stream, total: name, by }} />
      <Rows of={found}>
        {({ rows }) =>
          period ? (
            <OverTime rows={rows} measure={measure} every={period.every} range={{ from }} since={from} />
          ) : (
            <Bars rows={rows} measure={measure} linkOf={(q) => withQuery(explorer, { measure, q })} />
          )
        }
      </Rows>
      <footer>
        <span>{from ? `Since ${from}` : found.value?.more && 'The ten highest'}</span>
        <a href={withQuery(explorer, { measure, from: exploreFrom })}>Explore</a>
      </footer>
    </Card>
  );
}
