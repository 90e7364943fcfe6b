// A filtered query looks up only the usual spellings of a number, and so can miss 1.2e+07 for 12000000.
import { shortestSpelling } from '@tidemark/fold/decimal';
import type { GroupKey } from '@tidemark/fold/plan';
import { counted } from '@tidemark/kernel/counted';
import { someOf } from '@tidemark/kernel/shortened';
import type { QueryWarning } from '@tidemark/wire';
import { unlessRefused } from './error.ts';
import type { InvoiceQuery } from './file.ts';
import { parseFilter, writeFilter } from './filter.ts';
import { type RunQuery, warningsIn } from './result.ts';
import { countIn, readQueryRows } from './rows.ts';

const normalize = (key: GroupKey): GroupKey => key && (shortestSpelling(key) ?? key);
const isNumber = (key: GroupKey): boolean => key !== null && shortestSpelling(key) !== null;

/** Reads all values of the filter's fields that name a number. Warns of the events that the query has not reported. */
export async function findRareSpellings(run: RunQuery, { from, to, where }: InvoiceQuery): Promise<QueryWarning[]> {
  const conditions = [...parseFilter(where)];
  const numeric = conditions.filter(([, keys]) => [...keys].some(isNumber));
  if (numeric.length === 0) return [];
  const fields = numeric.map(([field]) => field);
  const others = new Map(conditions.filter(([field]) => !fields.includes(field)));
  const result = await unlessRefused(run({ from, to, by: fields.join(), where: writeFilter(others) }));
  if (result === null) return fields.map(warnOfUnchecked);

  const wanted = numeric.map(([, keys]) => ({ exact: keys, normal: new Set([...keys].map(normalize)) }));
  const missed = readQueryRows('', result)
    .filter(({ keys }) => keys.every((key, at) => wanted[at]?.normal.has(normalize(key))))
    .filter(({ keys }) => keys.some((key, at) => !wanted[at]?.exact.has(key)));
  if (missed.length === 0) return [];
  const reported = warningsIn(await run({ from, to, where })).find(({ cause }) => cause === 'spellings');
  const count = countIn(missed) - (reported?.count ?? 0n);
  const spellings = someOf([...new Set(missed.map(({ keys }) => keys.join(' and ')))]);
  const message = `--where leaves out ${counted(count, 'event')} with the spelling ${spellings}: list it there too`;
  return count > 0n ? [{ cause: 'spellings', count, message }] : [];
}

function warnOfUnchecked(field: string): QueryWarning {
  const what = `one query cannot list all values of ${JSON.stringify(field)}`;
  const message = `${what}, so --where may leave out a rare spelling of its numbers, such as 42.00 for 42`;
  return { cause: 'spellings', count: 1n, field, message };
}
