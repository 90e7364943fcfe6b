import type { ChangesOptions, ChangesPage as ExactPage, Deletions } from '../changes.ts';
import type { FailureOptions } from '../failed-keys.ts';
import { FoldClient as ExactClient, type Late, type ListOptions as ExactListOptions } from '../fold-client.ts';
import type { FoldedDocument as ExactDocument } from '../folded-document.ts';
import { type Query, QUERY_OPTIONS, type QueryResult as ExactResult } from '../query.ts';
import type { CallOptions, ConnectOptions } from '../service.ts';
import { bigintOf, CONNECT_OPTIONS, int64, type Int64, only, plainMembers, seq } from './values.ts';
import type { Writer } from './writer.ts';

export interface ReadOptions extends CallOptions {
  /**
   * Wait until everything up to this seq is folded, such as the `highestSeq` of a push. Null does not wait. A
   * partitioned table takes only `head`: all that the log has at the time of the request.
   */
  readonly minSeq?: number | 'head' | null;
  /**
   * An alternative to `minSeq`, which waits until the op with this id is folded, such as the `op` that ingest returned.
   * The op need not be in the log yet.
   */
  readonly minOp?: string | null;
}

export type { FailedKey } from '../failed-keys.ts';

export interface DocumentOptions extends ReadOptions, FailureOptions {
  /** A writer whose next write is to win over what this read finds, also over a deletion. */
  readonly seenBy?: Pick<Writer, 'saw'>;
  /** Gets the response's warning. Without it, the null of a misspelt total looks like no usage. */
  readonly onWarning?: (warning: string) => void;
}

export interface ListOptions
  extends ReadOptions, FailureOptions, Pick<ExactListOptions, 'after' | 'limit' | 'prefix' | 'where'> {}

/** `Fields` is what you know about the fields; it is not checked. */
export interface FoldedDocument<Fields = Record<string, unknown>> {
  readonly id: string;
  /** Set for a record in a partition of the table that was read. Push its deletion to this stream. */
  readonly partition?: string;
  readonly fields: Fields;
  /**
   * The highest lamport of the writes that it shows. Pass documents to {@link Writer.saw}, so that your next write is
   * later.
   */
  readonly lamport: Int64;
  /** The document includes at least every op up to this seq. */
  readonly foldedThrough: number;
  /** Why the result may be wrong or incomplete, such as an outdated or misspelt total. */
  readonly warning?: string;
}

export interface DocumentsPage<Fields = Record<string, unknown>> extends Deletions<Int64> {
  readonly documents: readonly FoldedDocument<Fields>[];
  /** `after` for the next page; null on the last one. */
  readonly next: string | null;
  readonly foldedThrough: number;
  /** Why the result may be wrong or incomplete, such as an outdated or misspelt total. */
  readonly warning?: string;
}

export interface ChangesPage<Fields = Record<string, unknown>>
  extends Omit<ExactPage<FoldedDocument<Fields>>, 'foldedThrough' | 'deletedLamport'>, Deletions<Int64> {
  readonly foldedThrough: number;
}

export type QueryResult = ExactResult<number>;

/** Sends nothing: an unreachable fold-worker shows at the first call. */
export const connectFold = (options: ConnectOptions): FoldClient => new FoldClient(options);

/**
 * The documents that the fold-worker makes of streams. A call that finally fails rejects with a ServiceError. With
 * `minSeq` or `minOp` a call has no time limit once the op is in the log: use `signal`.
 */
export class FoldClient {
  readonly #exact: ExactClient;

  constructor(options: ConnectOptions) {
    this.#exact = new ExactClient(only(options, CONNECT_OPTIONS));
  }

  /** Null if there is no such document. */
  async document<Fields = Record<string, unknown>>(
    stream: string,
    kind: string,
    id: string,
    options: DocumentOptions = {},
  ): Promise<FoldedDocument<Fields> | null> {
    const { seenBy, onWarning = () => {}, onFailed } = only(options, 'minSeq minOp seenBy onWarning onFailed signal');
    const saw = (lamport: bigint) => seenBy?.saw([{ id, lamport: int64(lamport) }]);
    const found = await this.#folded(stream, options, (exact) =>
      this.#exact.document(stream, kind, id, { ...exact, onDeleted: saw, onWarning, onFailed }),
    );
    if (found !== null) saw(found.lamport);
    return found === null ? null : plainDocument<Fields>(found);
  }

  /**
   * Returns one page of the documents of a kind, in the UTF-8 order of their ids. It is empty only if there are no
   * more.
   */
  async documents<Fields = Record<string, unknown>>(
    stream: string,
    kind: string,
    options: ListOptions = {},
  ): Promise<DocumentsPage<Fields>> {
    const {
      minSeq: _seq,
      minOp: _op,
      ...list
    } = only(options, 'where prefix after limit minSeq minOp onFailed signal');
    const page = await this.#folded(stream, options, (exact) =>
      this.#exact.documents(stream, kind, { ...list, ...exact }),
    );
    const { next, warning } = page;
    return { next, ...plainPage<Fields>(page), ...(warning !== undefined && { warning }) };
  }

  /**
   * Yields all documents of a kind, and then every change to them, until the signal aborts. If it rejects with a
   * ServiceError, resume from the last `next`.
   */
  async *changes<Fields = Record<string, unknown>>(
    stream: string,
    kind: string,
    options: ChangesOptions = {},
  ): AsyncGenerator<ChangesPage<Fields>, void, undefined> {
    only(options, 'since prefix limit waitSecs onFailed signal');
    for await (const page of this.#exact.changes(stream, kind, options))
      yield { ...(page as Omit<ExactPage, 'deletedLamport'>), ...plainPage<Fields>(page) };
  }

  /** Adds up the groups of a total. It does not wait for queued events, unless `minOp` names one. */
  async query(stream: string, total: string, options: Query & ReadOptions = {}): Promise<QueryResult> {
    const { minSeq: _seq, minOp: _op, ...query } = only(options, QUERY_OPTIONS);
    const { kind: _kind, ...result } = await this.#folded(stream, options, (exact) =>
      this.#exact.query(stream, total, { ...query, ...exact }),
    );
    const { undated, foldedThrough, lastSeq } = result;
    const known = (value: bigint | null) => (value === null ? null : seq(value));
    return { ...result, undated: seq(undated), foldedThrough: known(foldedThrough), lastSeq: known(lastSeq) };
  }

  /** Reads once what the options ask for is folded. */
  async #folded<T extends { readonly kind: string } | null>(
    stream: string,
    { minSeq, minOp, signal }: ReadOptions,
    read: (options: CallOptions & { readonly minSeq?: bigint | 'head'; readonly minOp?: string }) => Promise<T | Late>,
  ): Promise<Exclude<T, Late>> {
    const wanted = minSeq == null || minSeq === 'head' ? minSeq : bigintOf('minSeq', minSeq);
    // The read names the op too, so that it is refused if the op was parked.
    const wait = minOp != null ? { minOp } : wanted != null && { minSeq: wanted };
    for (;;) {
      if (minOp != null) await this.#exact.waitForOp(stream, minOp, { signal });
      const found = await read({ signal, ...wait });
      if (found?.kind !== 'late') return found as Exclude<T, Late>;
    }
  }
}

function plainPage<Fields>({
  documents,
  foldedThrough,
  deletedLamport,
}: Pick<ExactPage, 'documents' | 'foldedThrough' | 'deletedLamport'>): Omit<DocumentsPage<Fields>, 'next'> {
  return {
    documents: documents.map(plainDocument<Fields>),
    foldedThrough: seq(foldedThrough),
    ...(deletedLamport !== undefined && { deletedLamport: int64(deletedLamport) }),
  };
}

function plainDocument<Fields>(document: ExactDocument): FoldedDocument<Fields> {
  const { id, partition, fields, lamport, foldedThrough, warning } = document;
  return {
    id,
    ...(partition !== undefined && { partition }),
    fields: plainMembers(fields) as Fields,
    lamport: int64(lamport),
    foldedThrough: seq(foldedThrough),
    ...(warning !== undefined && { warning }),
  };
}
