import { closeAfterTest } from '@tidemark/driver/postgres/testing';
import { ManualTime, SeededRandom } from '@tidemark/kernel/testing';
import type { Deduplicator } from '../../port.ts';
import type { DedupeHarness, DedupeManifest } from '../index.ts';
import { connectPostgresDeduplicator } from '../../postgres/index.ts';
import { type Statements, statementsAt } from '../../postgres/statements.ts';

export const manifest: DedupeManifest = { sharedAcrossProcesses: true, expiryRoundsUpMs: 0 };

/** Stores in the database at a URL, on a clock of their own. */
export class PostgresHarness implements DedupeHarness {
  readonly manifest = manifest;
  readonly time: ManualTime;
  readonly #url: string;
  readonly #opened: Deduplicator[] = [];
  #isBroken = false;

  constructor(url: string, time = new ManualTime(1_790_000_000_000)) {
    this.time = time;
    this.#url = url;
  }

  open = async (): Promise<Deduplicator> => {
    const { time } = this;
    const random = new SeededRandom(this.#opened.length);
    const statements = (): Statements => this.#statements();
    const warn = (message: string): never => {
      throw new Error(message);
    };
    // Under load, a test may wait longer for a connection than a client should.
    const options = { clock: time, sleeper: time, random, statements, warn, acquireTimeoutMs: 30_000 };
    const store = closeAfterTest(await connectPostgresDeduplicator({ url: this.#url, ...options }));
    this.#opened.push(store);
    return store;
  };

  /** The session ends after the keys were written, before the transaction does. */
  breakNextReserve = (): void => void (this.#isBroken = true);

  async close(): Promise<void> {
    await Promise.all(this.#opened.map((store) => store.close()));
  }

  #statements(): Statements {
    const sound = statementsAt(`(timestamptz 'epoch' + ${this.time.now()} * interval '1 ms')`);
    if (!this.#isBroken) return sound;
    this.#isBroken = false;
    const reserve = sound.reserve.replace(
      'SELECT (SELECT count(*)',
      'SELECT pg_terminate_backend(pg_backend_pid())::integer + (SELECT count(*)',
    );
    return { ...sound, reserve };
  }
}
