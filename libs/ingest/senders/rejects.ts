import { hash } from 'node:crypto';
import { overridesId, rejectsTable } from '@tidemark/tables';
import { quoteJson } from '@tidemark/wire';
import { type EndedRecord, errorOf } from '../response.ts';
import type { RawRecord } from '../decode.ts';
import type { RejectReason } from '../prepare.ts';
import type { Failure } from '../settle.ts';
import { type TableSettings, openTable } from '../tables.ts';
import type { RequestWindows } from '../window.ts';
import { withoutWriteKey } from './segment.ts';

/** The table for the rejects of a table. It has no rules, so it refuses none of them. */
export const rejectsOf = ({ name, retentionMs }: TableSettings): TableSettings => ({
  ...openTable(rejectsTable(name)),
  idField: { text: 'id', path: ['id'] },
  retentionMs,
});

const NOT_KEPT: Failure = {
  status: 500,
  error: 'the queue refused to keep a rejected record',
  retryAfterMs: null,
  outcome: 'unknown',
};

/** Keeps the records of one request that failed, because their senders read only the status (SND-1). */
export class Rejects {
  readonly #table: TableSettings;
  readonly #windows: RequestWindows;
  readonly #eventBytesMax: number;
  readonly #kept: (reason: RejectReason) => void;
  #records = 0;
  /** Why a record failed that could not be kept whole. */
  #truncated: string | null = null;

  /** `windows` are those of the table of rejects. `kept` is called for each reject that is new. */
  constructor(
    table: TableSettings,
    windows: RequestWindows,
    eventBytesMax: number,
    kept: (reason: RejectReason) => void,
  ) {
    this.#table = table;
    this.#windows = windows;
    this.#eventBytesMax = eventBytesMax;
    this.#kept = kept;
  }

  get hasQueued(): boolean {
    return this.#windows.hasQueued;
  }

  /** The error for a request with a record that could not be kept whole, so that its sender can redeliver. */
  get refusal(): string | null {
    if (this.#truncated === null) return null;
    const others = this.#records === 1 ? '' : '; the other records were processed';
    return `a record was not stored, and is too large to keep as a reject: ${this.#truncated}${others}`;
  }

  /** Stores the failed records of a window as a window of their own. Null if all of them are in the queue then. */
  async keep(ended: readonly EndedRecord[], raw: readonly RawRecord[]): Promise<Failure | null> {
    this.#records += ended.length;
    const failed = ended.flatMap((record, at) => {
      const problem = this.#problemOf(record);
      if (problem === null) return [];
      const { reject, isWhole } = rejectRecord(raw[at]!, problem.error, this.#eventBytesMax);
      if (!isWhole) this.#truncated = problem.error;
      return [{ reason: problem.reason, reject }];
    });
    if (failed.length === 0) return null;
    const closed = await this.#windows.close(await this.#windows.open(failed.map(({ reject }) => reject)));
    if (closed.kind === 'failed') return closed.failure;
    for (const [at, { end }] of closed.records.entries()) if (end === 'stored') this.#kept(failed[at]!.reason);
    return closed.records.some((record) => errorOf(record) !== undefined) ? NOT_KEPT : null;
  }

  #problemOf(record: EndedRecord): { readonly reason: RejectReason; readonly error: string } | null {
    const error = errorOf(record)?.error;
    // A record that passed the rules fails alone only if the queue finds it too large.
    if (error !== undefined) return { reason: record.rejected?.reason ?? 'too_large', error };
    // Under the sender's own id it is a retry, which may differ.
    if (record.end !== 'duplicate' || record.content !== 'different' || !overridesId(this.#table)) return null;
    const id = JSON.stringify(this.#table.idField.text);
    return {
      reason: 'different',
      error: `a record with other content has the same ${id}: choose an id_field that is unique for each event`,
    };
  }
}

const EVENT_BYTES_MAX = 300_000;
/** Room for the rest of the event: its envelope, the id twice, and the error with each character escaped. */
const REST_BYTES = 10_000;
const ERROR_CHARS_MAX = 1000;

/**
 * The record that keeps a refused one. Its id is the SHA-256 of the refused text, so a repeat is one reject. `bytes` is
 * the size of that text; `text` is cut so that the event stays below 300 KB, and below the limit of the queue.
 */
function rejectRecord(
  refused: RawRecord,
  error: string,
  eventBytesMax: number,
): { reject: RawRecord; isWhole: boolean } {
  const source = refused.kind === 'text' ? refused.text.trim() : refused.bytes;
  const whole = withoutWriteKey(typeof source === 'string' ? source : Buffer.from(source).toString());
  const text = cut(whole, Math.min(EVENT_BYTES_MAX, eventBytesMax) - REST_BYTES);
  const record = {
    id: hash('sha256', source),
    error: error.slice(0, ERROR_CHARS_MAX).toWellFormed(),
    text,
    bytes: Buffer.byteLength(source),
  };
  return { reject: { kind: 'text', text: JSON.stringify(record) }, isWhole: text === whole };
}

/** A beginning of the text that has at most so many bytes as a JSON string. It never ends within a character. */
function cut(text: string, bytesMax: number): string {
  let length = Math.max(0, Math.min(text.length, bytesMax));
  for (;;) {
    const part = text.slice(0, length).replace(/[\ud800-\udbff]$/, '');
    const bytes = Buffer.byteLength(quoteJson(part));
    if (bytes <= bytesMax || part === '') return part;
    length = Math.floor((part.length * bytesMax) / bytes);
  }
}
