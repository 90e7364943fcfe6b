import type { Sleeper } from '@tidemark/kernel';
import { within } from '../../service.ts';

/** The copy of an unsent op, under the key that the op has in the state. */
export interface OpRecord {
  readonly kind: 'op';
  readonly key: string;
  readonly text: string;
  readonly session: string | null;
  readonly revision: number;
}

/** Says that the session with this key has ended. It names no user and no stream. */
export interface SignOutRecord {
  readonly kind: 'sign-out';
  readonly key: string;
  readonly atMs: number;
}

export type BackupRecord = OpRecord | SignOutRecord;

/** The part of IndexedDB that is used here. The project compiles without the types of the DOM. */
export interface IndexedDb {
  open(name: string): {
    readonly result: Database;
    readonly error: Error;
    onupgradeneeded(): void;
    onsuccess(): void;
    onerror(): void;
  };
}

interface Database {
  createObjectStore(name: string, options: { keyPath: string }): unknown;
  transaction(name: string, mode: 'readwrite', options: { durability: 'strict' }): Transaction;
  close(): void;
}

interface Transaction {
  readonly error: Error | null;
  objectStore(name: string): Records;
  oncomplete(): void;
  onabort(): void;
}

interface Records {
  getAll(): { readonly result: BackupRecord[] };
  put(record: BackupRecord): unknown;
  delete(key: string): unknown;
}

const STORE = 'records';
const TIMEOUT_MS = 10_000;

/** Records in IndexedDB. Calls take effect in their order, and each is atomic and on disk when it resolves. */
export class BackupStore {
  readonly #indexedDb: IndexedDb;
  readonly #name: string;
  readonly #sleeper: Sleeper;

  constructor(indexedDb: IndexedDb, name: string, sleeper: Sleeper) {
    this.#indexedDb = indexedDb;
    this.#name = name;
    this.#sleeper = sleeper;
  }

  async read(): Promise<BackupRecord[]> {
    const reading = this.#transact((store) => store.getAll());
    return (await within(this.#sleeper, TIMEOUT_MS, reading)).result;
  }

  write(records: readonly BackupRecord[], deletedKeys: readonly string[]): Promise<void> {
    const writing = this.#transact((store) => {
      for (const key of deletedKeys) store.delete(key);
      for (const record of records) store.put(record);
    });
    return within(this.#sleeper, TIMEOUT_MS, writing);
  }

  /** Each transaction has its own connection, because browsers may close an idle one. */
  async #transact<T>(work: (store: Records) => T): Promise<T> {
    const database = await new Promise<Database>((resolve, reject) => {
      const request = this.#indexedDb.open(this.#name);
      request.onupgradeneeded = () => request.result.createObjectStore(STORE, { keyPath: 'key' });
      request.onsuccess = () => resolve(request.result);
      request.onerror = () => reject(request.error);
    });
    return new Promise<T>((resolve, reject) => {
      const transaction = database.transaction(STORE, 'readwrite', { durability: 'strict' });
      const result = work(transaction.objectStore(STORE));
      transaction.oncomplete = () => resolve(result);
      transaction.onabort = () => reject(transaction.error ?? new Error('the transaction was aborted'));
    }).finally(() => database.close());
  }
}
