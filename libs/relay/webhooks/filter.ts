import { hash } from 'node:crypto';
import type { Clock } from '@tidemark/kernel';
import type { FilterState, SequencedOp } from '@tidemark/op-store';
import {
  namedValues,
  parseFieldPath,
  recordMeets,
  storedJson,
  takesAbsent,
  valuesInRecord,
  type Where,
} from '@tidemark/views';
import type { JsonValue } from '@tidemark/wire';
import { AHEAD_MS, BATCH_OPS_MAX, type BatchLog, type WebhookPage, type Range } from './batch.ts';

/** `before` is the seq of the op before the match. */
type Match = SequencedOp & { readonly before: bigint };

interface Scanned extends Range {
  readonly matches: readonly Match[];
  readonly untilMs: number;
}

/** Finds the ops that meet the `where` of one webhook, and notices a field that no event has. */
export class WebhookFilter {
  readonly #options: { readonly opStore: BatchLog; readonly clock: Clock };
  readonly #where: Where;
  readonly #digest: string;
  readonly #isWanted: (sequencedOp: SequencedOp) => boolean;
  #scanned: Scanned | null = null;
  #state: FilterState | null;

  /** An op that fails `isWanted` is no match, and shows nothing about the fields. */
  constructor(
    options: { opStore: BatchLog; clock: Clock },
    where: Where,
    stored: FilterState | null,
    isWanted: (sequencedOp: SequencedOp) => boolean,
  ) {
    this.#options = options;
    this.#where = where;
    this.#isWanted = isWanted;
    this.#digest = hash('sha256', JSON.stringify(where)).slice(0, 16);
    this.#state = stored?.digest === this.#digest ? stored : null;
  }

  /** Null until an event has shown whether the fields exist. */
  get state(): FilterState | null {
    return this.#state;
  }

  /** Takes over the state of the same filter on another stream, if that has seen the fields. */
  confirm(states: readonly FilterState[]): void {
    this.#state = states.find(({ digest, missing }) => digest === this.#digest && missing === null) ?? this.#state;
  }

  /**
   * Returns the next matches, in a range from the first to the last. It reads at most one page of the log, so
   * there may be none yet: the next call continues where this one ended.
   */
  async next(stream: string, after: bigint, bytesMax: number): Promise<WebhookPage> {
    const cached = this.#scanned;
    const known = cached !== null && cached.after <= after && after <= cached.last ? cached : null;
    let matches = known?.matches.filter(({ seq }) => seq > after) ?? [];
    let last = known?.last ?? after;
    const nowMs = this.#options.clock.monotonic();
    if (known === null || nowMs >= known.untilMs || !(await this.#isInLog(stream, matches[0]))) {
      const from = matches[0]?.before ?? last;
      const { ops, next } = await this.#options.opStore.read(stream, from, BATCH_OPS_MAX, bytesMax);
      matches = ops.flatMap((sequencedOp, at) =>
        this.meets(sequencedOp) ? { ...sequencedOp, before: ops[at - 1]?.seq ?? from } : [],
      );
      last = next;
      this.#scanned = { after, last, matches, untilMs: nowMs + AHEAD_MS };
    }
    return { after: matches[0]?.before ?? after, last: matches.at(-1)?.seq ?? last, ops: matches };
  }

  /** An erasure removes the start of a stream, so if one cached match is left, all later ones are. */
  async #isInLog(stream: string, match: Match | undefined): Promise<boolean> {
    return match !== undefined && (await this.#options.opStore.read(stream, match.before, 1)).ops[0]?.seq === match.seq;
  }

  meets({ seq, op }: SequencedOp): boolean {
    if (!this.#isWanted({ seq, op })) return false;
    const record = storedJson(op.value ?? 'null');
    if (this.#state?.missing !== null) this.#checkFields(record, seq);
    return recordMeets(record, this.#where);
  }

  /** An event that fails another condition proves nothing, because events of different types have different fields. */
  #checkFields(record: JsonValue, seq: bigint): void {
    const usable = this.#where.filter((condition) => hasField(record, condition));
    const lacking = this.#where.find((condition) => !usable.includes(condition));
    if (lacking === undefined) this.#state = { digest: this.#digest, missing: null };
    else if (this.#state === null && recordMeets(record, usable))
      this.#state = { digest: this.#digest, missing: { field: lacking.field, after: seq - 1n } };
  }
}

/** Whether the op meets one of the filters in a webhook's `except`. */
export function isExcepted({ op }: SequencedOp, except: readonly Where[] | undefined): boolean {
  if (except === undefined) return false;
  const record = storedJson(op.value ?? 'null');
  return except.some((where) => recordMeets(record, where));
}

/**
 * True if the record has the field, with a type that the condition can match. A time may have either type, and a
 * condition that takes null needs no field.
 */
function hasField(record: JsonValue, condition: Where[number]): boolean {
  const { field, test } = condition;
  if (takesAbsent(condition)) return true;
  const types = namedValues(condition).map((value) => value?.constructor);
  const values = valuesInRecord(record, parseFieldPath(field)).flat();
  return values.some((found) => test === 'from' || test === 'to' || types.includes(found?.constructor));
}
