// Each run queries all open periods, so it finds the same flaws again. An invoice therefore saves their counts, and
// only an increase fails the next one (INV-3).
import type { Warning } from './result.ts';

/** The causes that count events in the range of a query. The others concern the whole table. */
const OF_PERIOD = ['missing', 'unreadable', 'ungrouped', 'spellings', 'shortened', 'ties', 'changed', 'zone-rules'];

type Counted = Warning & { readonly count: bigint };

export const isOfPeriod = ({ cause }: Warning): boolean => cause !== undefined && OF_PERIOD.includes(cause);

/** Collects the warnings of a run's queries. */
export class RunWarnings {
  /** By a key such as `mistyped.status` or `2026-04-01/2026-05-01 missing.price`. */
  readonly #counted = new Map<string, Counted>();
  /** The messages of warnings that cannot be accepted. */
  readonly #uncounted = new Set<string>();

  /** What the invoice saves. */
  get counts(): Record<string, string> {
    return Object.fromEntries(Array.from(this.#counted, ([key, { count }]) => [key, String(count)]));
  }

  /** Adds one response's warnings about the table. Every query repeats them, so the highest count stands. */
  addOfTable(warnings: readonly Warning[]): void {
    for (const { cause, message } of warnings) if (cause === undefined) this.#uncounted.add(message);
    for (const [key, warning] of mergeByKey(warnings))
      if (warning.count > (this.#counted.get(key)?.count ?? 0n)) this.#counted.set(key, warning);
  }

  /** Adds the warnings of a period's query. `timeless` is the part of them that a query of any range gets. */
  addOfPeriod(period: string, warnings: readonly Warning[], timeless: readonly Warning[]): void {
    this.addOfTable([...warnings.filter((warning) => !isOfPeriod(warning)), ...timeless]);
    const ofTable = mergeByKey(timeless);
    for (const [key, warning] of mergeByKey(warnings.filter(isOfPeriod))) {
      const count = warning.count - (ofTable.get(key)?.count ?? 0n);
      const message = `${period}: ${warning.message}`;
      if (count > 0n) this.#counted.set(`${period} ${key}`, { ...warning, count, message });
    }
  }

  /** `known` has the counts that the previous invoice saved. */
  findNew(known: Readonly<Record<string, string>>): Warning[] {
    const counted = [...this.#counted].flatMap(([key, warning]) => beyondKnown(warning, BigInt(known[key] ?? 0)));
    return [...Array.from(this.#uncounted, (message) => ({ message })), ...counted];
  }
}

/** Returns the warning with only its new count, or nothing if that is none. */
export function beyondKnown(warning: Counted, known: bigint): Warning[] {
  const count = warning.count - known;
  if (count <= 0n) return [];
  return [known === 0n ? warning : { ...warning, count, message: `${warning.message} (${known} known, ${count} new)` }];
}

/** Adds up the warnings with the same cause and field, such as those of several partitions. */
function mergeByKey(warnings: readonly Warning[]): Map<string, Counted> {
  const merged = new Map<string, Counted>();
  for (const warning of warnings) {
    const { cause, field, count = 0n } = warning;
    if (cause === undefined) continue;
    const key = field === undefined ? cause : `${cause}.${field}`;
    const other = merged.get(key);
    const message = other ? `${other.message}; ${warning.message}` : warning.message;
    merged.set(key, { ...warning, count: count + (other?.count ?? 0n), message });
  }
  return merged;
}
