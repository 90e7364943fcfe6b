import type { VoidRule } from '@tidemark/tables';
import { type Where, parseWhere, recordMeets } from '@tidemark/views';
import { type EventFields, type JsonValue, readJson, readJsonMembers, readTime } from '@tidemark/wire';

/** Decides which events a table's `void` list takes out of its totals (TOT-5). The command's preview uses it too. */
export class Voids {
  readonly #entries: readonly { readonly where: Where; readonly fromMs: number; readonly toMs: number }[];

  constructor(rules: readonly VoidRule[]) {
    this.#entries = rules.map(({ where, arrivedFrom, arrivedTo }) => ({
      where: parseWhere(where),
      fromMs: arrivedFrom === null ? -Infinity : Date.parse(arrivedFrom),
      toMs: Date.parse(arrivedTo),
    }));
  }

  /** The filters of the entries in whose range the event arrived. */
  filtersFor(event: EventFields): Where[] {
    const ms = readArrivalMs(event);
    return this.#entries.filter(({ fromMs, toMs }) => ms >= fromMs && ms < toMs).map(({ where }) => where);
  }

  /** Parses the record only if it arrived in a range, so that new events stay cheap. */
  includes(event: EventFields): boolean {
    const filters = this.filtersFor(event);
    if (filters.length === 0) return false;
    const record = parseRecord(event.value);
    return filters.some((where) => recordMeets(record, where));
  }
}

/** A pushed op may have no readable time. The result is then NaN, which is in no range. */
export function readArrivalMs({ wallClock }: EventFields): number {
  const time = readTime(wallClock);
  return time === null ? Number.NaN : time.wallMs - (time.offsetMs ?? 0);
}

/** Reads the given top-level fields, or all of them. Returns null if the value is not JSON. */
export function parseRecord(value: string | null, fields: readonly string[] | null = null): JsonValue {
  if (value === null) return null;
  try {
    return fields === null ? readJson(value) : readJsonMembers(value, fields);
  } catch {
    return null;
  }
}
