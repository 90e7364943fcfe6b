/**
 * What an epoch knows of its records in the log. Views that are kept through a restore can have judged an event whose
 * record the restored log lacks, and nothing else would show that (PRJ-5). Any backup may be restored, so the trace has
 * the cause of every record.
 */
import { hash } from 'node:crypto';
import { highest } from '@tidemark/kernel';
import type { RegisterChange, Views } from '@tidemark/views';
import type { DropVanished } from './vanished-keys.ts';

/** `newest`, `newestOfVoid`, `timeline` and `erasure` are seqs of the emitted table. */
export interface TraceEnds {
  /** The newest record of an event. */
  readonly newest?: bigint;
  /** In a partition, the newest record of a void. The lists lack these records. */
  readonly newestOfVoid?: bigint;
  /** The base of the last timeline whose loss was dealt with. */
  readonly timeline?: bigint;
  /** The end of the table's last erasure before the newest record. */
  readonly erasure?: bigint;
  /** In a partition, the `sumErasures` of its table that the newest record has seen. */
  readonly sourceErasures?: bigint;
  /** The seq through which an epoch had judged the events when its records were lost. */
  readonly judged?: bigint;
}

export interface TracedRecord {
  /** Its seq in the emitted table. */
  readonly seq: bigint;
  /** The seq of the event that caused it. */
  readonly cause: bigint;
  /** The key if it has caught up on an event that all others had passed, or else ANY_KEY. */
  readonly key: string;
}

/** Lets other work of the process run, which no call of SQLite does. */
export type YieldNow = () => Promise<void>;

const FIELD = 'records';
const ENDS = ['newest', 'newestOfVoid', 'timeline', 'erasure', 'sourceErasures', 'judged'] as const;
/** With the longest keys, so many still fit into an item of DynamoDB. */
const ROW_RECORDS_MAX = 200;
const PAGE_ROWS = 1000;
const PAGE_BYTES = 1024 * 1024;

/** `erasure` is the end of the emitted table's last erasure. */
export function isNewestErased({ newest = 0n, newestOfVoid = 0n }: TraceEnds, erasure: bigint): boolean {
  const last = highest(newest, newestOfVoid);
  return last > 0n && last <= erasure;
}

/** Whether an erasure of the source has taken the records. Read `erasure` before `sourceErasures`. */
export const hasErasedRecords = (ends: TraceEnds, erasure: bigint, sourceErasures: bigint): boolean =>
  isNewestErased(ends, erasure) && ends.sourceErasures !== undefined && ends.sourceErasures < sourceErasures;

export const traceKindOf = (startsKind: string): string => `${startsKind} trace`;

/**
 * The trace of one projection in the epochs of one stream. Each end is a row beside the starts. The records are lists
 * in rows of another kind, whose ids begin with their highest seq.
 */
export class RecordTrace {
  readonly #views: Views;
  readonly #stream: string;
  readonly #startsKind: string;

  constructor(views: Views, stream: string, startsKind: string) {
    this.#views = views;
    this.#stream = stream;
    this.#startsKind = startsKind;
  }

  async readEnds(epoch: number): Promise<TraceEnds> {
    const rows = await this.#views.registers(this.#stream, epoch, this.#startsKind, FIELD, ENDS);
    return Object.fromEntries([...rows].map(([end, { value }]) => [end, BigInt(value)]));
  }

  /** Yields pages of the shown epoch's records above that seq, without the erased ones. A record may come twice. */
  async *readRecords(after: bigint, { erasure = 0n }: TraceEnds): AsyncGenerator<TracedRecord[]> {
    const first = highest(after, erasure) + 1n;
    for (let from: string | null = sortable(first); from !== null;) {
      const page = await this.#views.documents(
        this.#stream,
        traceKindOf(this.#startsKind),
        from,
        PAGE_ROWS,
        PAGE_BYTES,
      );
      const lists = page.documents.map(({ fields }) => fields.get(FIELD)!.members.get('')!.value);
      yield lists.flatMap(parseRecords).filter(({ seq }) => seq >= first);
      from = page.next;
    }
  }

  /** An end only rises. */
  async add(epoch: number, ends: TraceEnds, records: readonly TracedRecord[] = []): Promise<void> {
    const changes = ENDS.flatMap((end) =>
      ends[end] === undefined ? [] : seqChange(this.#startsKind, end, FIELD, ends[end]),
    );
    for (let at = 0; at < records.length; at += ROW_RECORDS_MAX)
      changes.push(this.#rowOf(records.slice(at, at + ROW_RECORDS_MAX)));
    if (changes.length > 0) await this.#views.apply(this.#stream, epoch, changes);
  }

  /** Copies what the build lacks of the shown epoch's trace. That also merges small rows. */
  async handOver(shownEpoch: number, buildEpoch: number, yieldNow?: YieldNow, drop?: DropVanished): Promise<void> {
    const ends = await this.readEnds(shownEpoch);
    const { newest: copied = 0n } = await this.readEnds(buildEpoch);
    for await (const records of this.readRecords(copied, ends)) {
      await this.add(buildEpoch, {}, (await drop?.(records)) ?? records);
      await yieldNow?.();
    }
    await this.add(buildEpoch, ends);
  }

  #rowOf(records: readonly TracedRecord[]): RegisterChange {
    const value = JSON.stringify(records.map(({ seq, cause, key }) => [String(seq), String(cause), key]));
    // Two workers may store different lists that end with the same record.
    const id = `${sortable(highest(0n, ...records.map(({ seq }) => seq)))} ${hash('sha256', value).slice(0, 16)}`;
    return { ...seqChange(traceKindOf(this.#startsKind), id, FIELD, 0n), value };
  }
}

/** Sets a register to a seq, unless it has one with a higher `order`. */
export function seqChange(kind: string, id: string, field: string, seq: bigint, order = seq): RegisterChange {
  const cell = { kind, id, field, shape: 'register', member: '' } as const;
  // The row has nothing of an op. With a seq it could look like the trace of one that a restore has lost.
  const version = { rank: 0n, lamport: order, site: 0n, seq: 0n };
  return { ...cell, effect: 'register', value: String(seq), rule: 'higher', version };
}

const sortable = (seq: bigint): string => String(seq).padStart(19, '0');

function parseRecords(value: string): TracedRecord[] {
  const rows = JSON.parse(value) as [seq: string, cause: string, key: string][];
  return rows.map(([seq, cause, key]) => ({ seq: BigInt(seq), cause: BigInt(cause), key }));
}
