import { parseRecord, readArrivalMs } from '@tidemark/fold/voids';
import { asFault } from '@tidemark/kernel';
import { parseFieldPath, parseWhere, recordMeets, valuesInRecord, type Where } from '@tidemark/views';
import { type JsonValue, type Op, readTime, readTimeBound, type RecordField } from '@tidemark/wire';
import { AcceptedFindings } from '../kit/accept.ts';
import type { Call } from '../kit/command.ts';
import { usage } from '../kit/terminal.ts';

/** An `undated` event has no readable time in `field`, and no other condition rules it out. */
export type Choice = { readonly kind: 'selected' | 'left-out' } | { readonly kind: 'undated'; readonly field: string };

interface Filter {
  readonly place: RecordField;
  readonly where: Where;
  readonly isRange: boolean;
}

/** Stands for the arrival of a pushed op, which is whatever its writer has put there. */
const WALL_CLOCK = 'wall_clock';

/** Chooses events by `--arrived-to`, `--where` and `--accept`, and counts what it has seen. */
export class EventSelection {
  readonly accepted: AcceptedFindings;
  readonly counts = { seen: 0, selected: 0, later: 0, unmatched: 0, undated: 0 };
  /** The first arrival of the events that `--arrived-to` has left out. */
  firstLaterMs = Infinity;
  readonly #toMs: number;
  readonly #filters: readonly Filter[];
  /** The members of a record that the filters read. */
  readonly #members: readonly string[];
  readonly #unseen: Set<RecordField>;

  constructor(values: Call['values']) {
    this.#toMs = parseEnd(values['arrived-to']);
    this.#filters = parseFilters(values.where);
    this.#members = this.#filters.flatMap(({ place }) => place.path.slice(0, 1));
    this.#unseen = new Set(this.#filters.map(({ place }) => place));
    this.accepted = new AcceptedFindings(values.accept);
  }

  /** The fields of `--where` that no event has had, and that are not accepted. */
  get unknownFields(): string[] {
    if (this.counts.seen === 0) return [];
    return [...this.#unseen].map(({ text }) => text).filter((field) => !this.accepted.has(field));
  }

  choose(op: Op): Choice {
    this.counts.seen++;
    const record = this.#filters.length > 0 ? parseRecord(op.value, this.#members) : null;
    for (const place of this.#unseen) if (valuesInRecord(record, place).length > 0) this.#unseen.delete(place);

    const arrivedMs = this.#toMs === Infinity ? 0 : readArrivalMs(op);
    if (arrivedMs >= this.#toMs) {
      this.firstLaterMs = Math.min(this.firstLaterMs, arrivedMs);
      return this.#leaveOut('later');
    }
    const undated = Number.isNaN(arrivedMs) ? [WALL_CLOCK] : [];
    for (const { place, where, isRange } of this.#filters) {
      if (recordMeets(record, where)) continue;
      if (!isRange || hasTime(record, place)) return this.#leaveOut('unmatched');
      undated.push(place.text);
    }
    if (undated.some((field) => this.accepted.has(field))) return this.#leaveOut('undated');
    if (undated.length > 0) return { kind: 'undated', field: undated[0]! };
    this.counts.selected++;
    return { kind: 'selected' };
  }

  #leaveOut(cause: 'later' | 'unmatched' | 'undated'): Choice {
    this.counts[cause]++;
    return { kind: 'left-out' };
  }
}

function parseEnd(text: string | undefined): number {
  if (text === undefined) return Infinity;
  const time = readTimeBound(text);
  if (time === null) throw usage('--arrived-to: must be a date or a time, such as 2026-03-04 or 2026-03-04T09:30:00Z');
  return time.wallMs - (time.offsetMs ?? 0);
}

function parseFilters(text: string | undefined): Filter[] {
  try {
    const byField = Map.groupBy(text === undefined ? [] : parseWhere(text), ({ field }) => field);
    return [...byField].map(([field, where]) => ({
      place: parseFieldPath(field),
      where,
      isRange: where.some(({ test }) => test === 'from' || test === 'to'),
    }));
  } catch (thrown) {
    throw usage(`--${asFault(thrown).message}`);
  }
}

function hasTime(record: JsonValue, place: RecordField): boolean {
  const values = valuesInRecord(record, place).flat(1);
  return values.some((value) => readTime(value) !== null);
}
