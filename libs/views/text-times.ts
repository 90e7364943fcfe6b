import { type JsonValue, readTime } from '@tidemark/wire';
import { type Demand, demandsOf, valuesInRecord } from './conditions.ts';
import { type Document, DocumentTooLarge, type Views, type Where } from './port.ts';
import { valuesOf } from './selection.ts';

const SAMPLE_SIZE = 10;

/**
 * Warns if a condition compares a time as text where instants may give another result. `found` are the documents that
 * the filter found; the first of the kind are read too, to see how times are spelled.
 */
export async function textTimeWarning(
  views: Pick<Views, 'documents'>,
  { stream, kind }: { readonly stream: string; readonly kind: string },
  where: Where,
  found: readonly Document[],
): Promise<string | null> {
  const demands = demandsOf(where).filter((demand) => textTimes(demand).length > 0);
  if (demands.length === 0) return null;
  const first = await views.documents(stream, kind, null, SAMPLE_SIZE).catch((thrown: unknown) => {
    if (!(thrown instanceof DocumentTooLarge)) throw thrown;
  });
  const sample = [...found, ...(first?.documents ?? [])];
  const valuesAt = ({ place }: Demand) => sample.flatMap((document) => valuesOf(document, place)).flat(1);
  return warningOf(demands.find((demand) => !isSafe(demand, valuesAt(demand))));
}

/** The same for a filter whose records are not at hand. They are assumed to have times in UTC. */
export function textTimeWarningOf(where: Where): string | null {
  return warningOf(demandsOf(where).find((demand) => !isSafe(demand, ['2026-03-01T10:15:00.250Z'])));
}

/** The same for one record. */
export function textTimeWarningFor(record: JsonValue, where: Where): string | null {
  return warningOf(demandsOf(where).find((demand) => !isSafe(demand, valuesInRecord(record, demand.place).flat(1))));
}

function textTimes({ tests }: Demand): { readonly test: string; readonly bound: string }[] {
  return tests.flatMap(({ test, bound, time }) =>
    time === undefined && typeof bound === 'string' && bound[4] === '-' && readTime(bound) ? [{ test, bound }] : [],
  );
}

/** Text order is time order among plain dates, and between a date and times in UTC for `gte` and `lt`. */
function isSafe(demand: Demand, values: readonly JsonValue[]): boolean {
  const times = values.filter((value) => readTime(value) !== null);
  if (times.length === 0) return true;
  return textTimes(demand).every(({ test, bound }) =>
    times.every((time) => {
      if (typeof time !== 'string') return false;
      if (test === 'eq' || test === 'in') return formatOf(time) === formatOf(bound);
      return isDate(bound) && (isDate(time) || (['gte', 'lt'].includes(test) && !readTime(time)!.offsetMs));
    }),
  );
}

const isDate = (time: string): boolean => time.length === 10;
const formatOf = (time: string): string => `${time.replaceAll(/\d/g, '0')} ${readTime(time)!.offsetMs}`;

function warningOf(demand: Demand | undefined): string | null {
  if (demand === undefined) return null;
  const field = JSON.stringify(demand.place.text.slice(0, 60));
  return `where: ${field} is compared as text, not as a time, which can select other events: use "from" and "to"`;
}
