import { highest } from '@tidemark/kernel';
import { browser, type World } from '../../world.ts';
import { saved, type State } from '../kept-ops.ts';
import type { Op } from '../op.ts';
import { BackupStore, type IndexedDb, type OpRecord, type SignOutRecord } from './backup-store.ts';

const KEY_TYPES = ['session', 'op', 'pushed', 'list', 'lamport', 'ahead', 'written', 'skew'];
/** A tab gets no `storage` event for its own writes, so its lists notify each other. */
const watchers = new Set<() => void>();

/**
 * The state that lists share. Chromium writes `localStorage` to disk up to a minute late, so a crash takes it back to
 * an earlier moment. A backup in IndexedDB has what must survive that: unsent ops and sign-outs. It needs two keys:
 *
 * - `NAME.revision` rises with each backup. An op is restored only if its revision is higher. Otherwise the state has
 *   had the op, and some writer has pushed or dropped it.
 * - `NAME.session.ID` exists until the sign-out. Tabs that start at the same moment may each add one.
 */
export class OfflineState {
  readonly #state: State;
  readonly #name: string;
  readonly #world: World;
  readonly #backup: BackupStore | null;
  #session: string | null = null;
  /** The texts of the ops in the backup by key, or null before the restore. A text is empty if it is unknown. */
  #copied: Map<string, string> | null = null;

  constructor(state: State, name: string, world: World) {
    if (typeof state !== 'object' || state === null) throw new TypeError('state must be localStorage or an object');
    this.#state = state;
    this.#name = name;
    this.#world = world;
    const indexedDb = indexedDbFor(state);
    this.#backup = indexedDb ? new BackupStore(indexedDb, `${name}.backup`, world.sleeper) : null;
  }

  get isSignedOut(): boolean {
    return this.#session !== null && !this.#state[this.#session];
  }

  /** Joins the current session, or begins one if the state has room. */
  join(): void {
    if (this.#session !== null) return;
    const [current] = this.#keys('session');
    const key = current ?? `${this.#name}.session.${this.#world.random.bytes(8).join('-')}`;
    if (current !== undefined || saved(this.#state, key, 'open')) this.#session = key;
  }

  /** Calls `onChange` when another tab or list may have changed the state. */
  watch(onChange: () => void, signal: AbortSignal): void {
    watchers.add(onChange);
    signal.addEventListener('abort', () => watchers.delete(onChange));
    for (const event of ['storage', 'pageshow']) browser.addEventListener?.(event, onChange, { signal });
  }

  notify(): void {
    for (const onChange of watchers) onChange();
  }

  /** Repeats the sign-outs and edits that a crash has undone. Rejects if IndexedDB fails or the state is full. */
  async restore(): Promise<void> {
    if (this.#backup === null) return;
    const startedAtMs = this.#world.clock.now();
    const records = await this.#backup.read();
    const signOuts = records.filter((record) => record.kind === 'sign-out');
    for (const { key, atMs } of signOuts) {
      if (this.#state[key]) this.#removeKeys(atMs);
      // A list that was opened after the sign-out begins a new session.
      if (key === this.#session && atMs < startedAtMs) this.#session = null;
    }
    if (this.isSignedOut) return;
    const ops = records.filter((record) => record.kind === 'op');
    for (const { key, text, session, revision } of ops) {
      if (revision <= this.#revision || signOuts.some((signOut) => signOut.key === session)) continue;
      this.#state[key] ??= text;
      // The next edit must win over this one.
      const writtenKey = `${this.#name}.written`;
      const lamport = BigInt((JSON.parse(text) as Op).lamport);
      this.#state[writtenKey] = String(highest(lamport, BigInt(this.#state[writtenKey] ?? 0)));
    }
    this.#copied = new Map(ops.map(({ key }) => [key, '']));
  }

  /** Copies the unsent ops of all streams, and deletes other copies. Resolves to false if there was nothing to do. */
  async backUp(): Promise<boolean> {
    const copied = this.#copied;
    if (this.#backup === null || copied === null) return false;
    const revision = Math.max(this.#revision + 1, this.#world.clock.now());
    const deletedKeys = [...copied.keys()].filter((key) => !this.#state[key]);
    const records: OpRecord[] = [];
    for (const key of this.#keys('op')) {
      const text = this.#state[key];
      if (text && text !== copied.get(key)) records.push({ kind: 'op', key, text, session: this.#session, revision });
    }
    if (records.length + deletedKeys.length === 0) return false;
    if (records.length > 0) saved(this.#state, `${this.#name}.revision`, String(revision));
    for (const key of deletedKeys) copied.delete(key);
    for (const { key, text } of records) copied.set(key, text);
    try {
      await this.#backup.write(records, deletedKeys);
      return true;
    } catch (error) {
      for (const key of [...deletedKeys, ...records.map((record) => record.key)]) copied.set(key, '');
      throw error;
    }
  }

  /** Clears the state at once, and then the backup. */
  async signOut(): Promise<void> {
    const sessions = this.#keys('session');
    this.#removeKeys(Infinity);
    this.notify();
    await this.purgeBackup(sessions);
  }

  /** Records that the sessions have ended, and deletes the copies of ops that the state no longer has. */
  async purgeBackup(sessions: readonly string[] = this.#session === null ? [] : [this.#session]): Promise<void> {
    if (this.#backup === null) return;
    const atMs = this.#world.clock.now();
    const signOuts = sessions.map((key): SignOutRecord => ({ kind: 'sign-out', key, atMs }));
    const records = await this.#backup.read();
    const deletedKeys = records.filter(({ kind, key }) => kind === 'op' && !this.#state[key]).map(({ key }) => key);
    await this.#backup.write(signOuts, deletedKeys);
  }

  get #revision(): number {
    return Number(this.#state[`${this.#name}.revision`] ?? 0);
  }

  /** Removes everything but the ops that were written after the sign-out. */
  #removeKeys(signOutMs: number): void {
    for (const type of KEY_TYPES)
      for (const key of this.#keys(type)) {
        const text = this.#state[key];
        const isNewOp = type === 'op' && text && Date.parse((JSON.parse(text) as Op).wallClock) > signOutMs;
        if (!isNewOp) delete this.#state[key];
      }
  }

  #keys(type: string): string[] {
    const stem = `${this.#name}.${type}`;
    return Object.keys(this.#state).filter((key) => key.startsWith(stem) && /^([.:]|$)/.test(key.slice(stem.length)));
  }
}

/** Only `localStorage` gets a backup, because any other state may be meant to end with the page. */
function indexedDbFor(state: State): IndexedDb | null {
  try {
    return browser.indexedDB && state === browser.localStorage ? (browser.indexedDB as IndexedDb) : null;
  } catch {
    // The browser denies this page its storage, so the state is not `localStorage`.
    return null;
  }
}

export const storageError = (message: string, cause: unknown): Error =>
  new Error(`${message} (${(cause as Error).message || String(cause)})`, { cause });
