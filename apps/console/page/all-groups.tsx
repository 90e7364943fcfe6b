import { sorted } from './columns.ts';
import { decimalText } from './decimal.ts';
import { filtered, readSort, SortHeader } from './filters.tsx';
import { type Row, amountOf, keysOf, measuresOf, valueOf } from './groups.ts';
import { firstRow, Pager } from './pager.tsx';
import { count } from './text.ts';
import { GroupName } from './total-charts.tsx';
import { type Part, useQuery } from './totals.tsx';
import { Card, Loaded, Text } from './widgets.tsx';

const PAGE_ROWS = 20;

/** Lists all groups. The pages are cut from one response, so turning a page or sorting needs no query. */
export function AllGroups(props: Part & { linkOf: (key: string) => string }) {
  const { total, asked: parameters, measure, linkOf } = props;
  const by = parameters.by ?? '';
  const found = useQuery(total, { ...parameters, window: undefined, order: `-${measure}` });
  const ranked = (found.value?.rows ?? []).map((row, at) => ({ row, rank: at + 1 }));
  const measures = measuresOf(total.rule);
  const sort = readSort(`-${measure}`);
  const cellOf = (row: Row) => (sort.column === 'group' ? keysOf(row)[0] : valueOf(row, sort.column));
  const isRanked = sort.column === measure && sort.sign === -1;
  const items = isRanked ? ranked : sorted(ranked, ({ row }) => cellOf(row), sort.sign);
  const skipped = firstRow(items.length);
  return (
    <Card
      title={`All: ${by}, ranked by ${measure}`}
      aside={
        <a class="button switch" href={filtered({ list: null, sort: null })}>
          Show charts
        </a>
      }
    >
      <Loaded of={found}>
        {() => (
          <div class="grid" tabIndex={0} role="group" aria-label="Groups">
            <table>
              <thead>
                <tr>
                  <SortHeader column="group" sort={sort} kind={undefined}>
                    <Text of={by} max={40} />
                  </SortHeader>
                  {measures.map((name) => (
                    <SortHeader column={name} sort={sort} kind="number">
                      <Text of={name} max={40} />
                    </SortHeader>
                  ))}
                  <th scope="col" class="number">
                    Rank
                  </th>
                </tr>
              </thead>
              <tbody>
                {items.slice(skipped, skipped + PAGE_ROWS).map(({ row, rank }) => (
                  <tr>
                    <td>
                      <GroupName of={keysOf(row)[0]} linkOf={linkOf} />
                    </td>
                    {measures.map((name) => (
                      <td class="number">{amountText(row, name)}</td>
                    ))}
                    <td class="number">{count(rank)}</td>
                  </tr>
                ))}
              </tbody>
            </table>
          </div>
        )}
      </Loaded>
      {found.value?.rows.length === 0 && <p class="empty">No such event has been counted.</p>}
      <Pager part={found.value && { items, next: null }} size={PAGE_ROWS} />
    </Card>
  );
}

function amountText(row: Row, measure: string): string {
  const amount = amountOf(row, measure);
  return amount ? decimalText(amount) : '–';
}
