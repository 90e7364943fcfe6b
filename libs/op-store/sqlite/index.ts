import { type Clock, PULL_PAGE_BYTES_MAX } from '@tidemark/kernel';
import type { TransactionalLifetimeStore } from '../lifetime.ts';
import type { IndexedOpStore } from '../port.ts';
import type { WriterStores } from '../stores.ts';
import { append, appendIf } from './append.ts';
import { prepareChanges } from './changes.ts';
import { SqliteConnection, type SqliteOptions } from './connection.ts';
import { sqliteConsumers } from './consumers.ts';
import { sqliteLifetime } from './lifetime.ts';
import { inEitherFormat } from './raised-format.ts';
import { prepareRead } from './read.ts';
import { prepareReadEncoded } from './read-encoded.ts';
import { sqlitePrefixRegistry, sqlitePresenceBoard } from './replicas.ts';
import { erase, prepareDescribe, prepareEnds, prepareHead, prepareList } from './streams.ts';
import { sqliteTransfer } from './transfer.ts';

export { type LogAndQueue, removeStamps, stampProblem, writeStamp } from './backup-stamp.ts';
export type { SqliteOptions } from './connection.ts';
export { MARK_AS_COPY } from './lifetime.ts';

export interface SqliteStores extends WriterStores {
  readonly opStore: IndexedOpStore;
  readonly lifetime: TransactionalLifetimeStore;
  /** Rejects, with a fault that says why, when nothing can be written any more: the process should end. Reads go on. */
  readonly failed: Promise<never>;
  /**
   * Closes the file that they share, as opStore.close() does. Writes that wait are still completed, each within its
   * time.
   */
  close(): Promise<void>;
}

/**
 * Op log, prefix claims and presence in one SQLite file: read by this thread, written by one of its own
 * (docs/internals/adr/0010-sqlite-writer-thread.md).
 *
 * WAL with synchronous=FULL: an answered write is on disk (RLY-6). Writes that wait together are one transaction and
 * one fsync. It takes the write lock when it begins, so seqs are taken where they are stored (RLY-4).
 */
export async function connectSqlite(options: SqliteOptions): Promise<SqliteStores> {
  return storesOn(await SqliteConnection.open({ busyTimeoutMs: 5000, ...options }), options.clock);
}

export function storesOn(connection: SqliteConnection, clock: Clock): SqliteStores {
  const log = { opStore: sqliteOpStore(connection, clock), lifetime: sqliteLifetime(connection, clock) };
  return {
    ...log,
    transfer: sqliteTransfer(connection, log, clock),
    prefixRegistry: sqlitePrefixRegistry(connection),
    presenceBoard: sqlitePresenceBoard(connection),
    consumers: sqliteConsumers(connection),
    failed: connection.failed,
    close: () => connection.close(),
  };
}

export function sqliteOpStore(connection: SqliteConnection, clock: Clock): IndexedOpStore {
  const { handle } = connection;
  const head = prepareHead(handle);
  const ends = prepareEnds(handle);
  const read = prepareRead(handle, head);
  const readEncoded = inEitherFormat(handle, (fitted) => prepareReadEncoded(handle, fitted));
  const changes = prepareChanges(handle, head);
  const list = prepareList(handle, head);
  const look = handle.prepare('SELECT 1 FROM stream_ops LIMIT 1');
  const nowSecs = (): bigint => BigInt(Math.floor(clock.now() / 1000));
  return {
    refusal: () => null,
    append: (stream, ops) => append(connection, stream, ops),
    appendIf: (stream, ops, expected) => appendIf(connection, stream, ops, expected),
    read: (stream, after, limit, bytesMax = PULL_PAGE_BYTES_MAX) =>
      connection.read(() => read.page(stream, after, limit, bytesMax)),
    readEncoded: (...asked) => connection.read(() => readEncoded(...asked)),
    readAhead: (stream, after, limit, bytesMax = PULL_PAGE_BYTES_MAX) =>
      connection.read(() => read.ahead(stream, after, limit, bytesMax)),
    burnedThrough: (stream, after) => connection.read(() => read.burnedThrough(stream, after)),
    floor: (stream) => connection.read(() => read.floor(stream)),
    seqOf: (stream, opId) => connection.read(() => read.seqOf(stream, opId)),
    head: (stream) => connection.read(() => head(stream)),
    ends: (streams) => connection.read(() => ends(streams)),
    describe: prepareDescribe(connection, head),
    erase: (stream) => erase(connection, stream, nowSecs()),
    overwriteRemoved: () => connection.overwriteRemoved(),
    streams: (after, limit) => connection.read(() => list(after, limit)),
    position: () => connection.read(() => changes.position()),
    changes: (position, limit) => connection.read(() => changes.after(position, limit)),
    watch: async () => null,
    ping: () => connection.read(() => void look.get()),
    close: () => connection.close(),
  };
}
