import { decimalText } from './decimal.ts';
import { type Row, amountOf, keysOf, measuresOf } from './groups.ts';
import { here, route } from './state.ts';
import { count, visible } from './text.ts';
import { type Part, Rows, type Search, useRanking } from './totals.tsx';
import { Card, type Column, Link, PageLink, Table } from './widgets.tsx';

const PAGE_ROWS = 20;

/** Lists all groups by rank. The pages are cut from one response, so turning a page needs no query. */
export function AllGroups(props: Part & Search) {
  const { total, measure, q } = props;
  const { found, by = '', isPartial, rows } = useRanking(props);
  const lastPage = Math.max(1, Math.ceil(rows.length / PAGE_ROWS));
  const page = Math.min(Math.max(1, Number.parseInt(route().query.get('page') ?? '') || 1), lastPage);
  const skipped = (page - 1) * PAGE_ROWS;
  const shown = rows.slice(skipped, skipped + PAGE_ROWS);

  const linkOf = (row: Row) => {
    const [key = null] = keysOf(row);
    return key === null ? '(missing)' : <Link to={here({ field: by, q: key, page: null })} text={key} />;
  };
  const columns: Column<Row>[] = [
    ['Rank', (row) => count(skipped + shown.indexOf(row) + 1), 'short'],
    [visible(by), linkOf],
    ...measuresOf(total.rule).map(amountColumn),
  ];
  const turn = (to: number, text: string) => <PageLink to={{ page: `${to}` }} text={text} />;
  return (
    <Card
      title={`${isPartial ? `${by} contains "${q}"` : `All: ${by}`}, by ${measure}`}
      aside={<PageLink to={{ page: null }} text="Show charts" />}
    >
      <Rows of={found}>
        {() => (
          <>
            <Table rows={shown} columns={columns} empty="Nothing matches." />
            <footer>
              <span role="status">
                {shown.length > 0 &&
                  `${count(skipped + 1)} to ${count(skipped + shown.length)} of ${count(rows.length)}`}
              </span>
              {page > 1 && [turn(1, 'First page'), turn(page - 1, 'Previous page')]}
              {page < lastPage && [turn(page + 1, 'Next page'), turn(lastPage, 'Last page')]}
            </footer>
          </>
        )}
      </Rows>
    </Card>
  );
}

function amountColumn(measure: string): Column<Row> {
  const cell = (row: Row) => {
    const amount = amountOf(row, measure);
    return amount ? decimalText(amount) : '–';
  };
  return [visible(measure), cell, 'number'];
}
