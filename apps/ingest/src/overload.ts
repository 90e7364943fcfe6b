import type { FastifyRequest } from 'fastify';
import type { Clock } from '@tidemark/kernel';

const WARNING_MS = 60_000;
const WARNING =
  'posts get a 503, because more arrive than the connections to Postgres can store: raise INGEST_PG_POOL_MAX, add ' +
  'replicas, send batches, or find out why the database is slow. This ends a minute after the last refusal';

/** Only stores on Postgres have a pool. */
type Pool = { readonly isOverloaded: boolean } | undefined;

/** Refuses posts while too many calls wait for Postgres, so that those already admitted end in time (OPS-4). */
export class Overload {
  readonly #pool: Pool;
  readonly #clock: Clock;
  #refusedAtMs = -Infinity;

  constructor(pool: Pool, clock: Clock) {
    this.#pool = pool;
    this.#clock = clock;
  }

  refuses({ method }: Pick<FastifyRequest, 'method'>): boolean {
    if (method !== 'POST' || !this.#pool?.isOverloaded) return false;
    this.#refusedAtMs = this.#clock.monotonic();
    return true;
  }

  warnings(): string[] {
    return this.#clock.monotonic() - this.#refusedAtMs < WARNING_MS ? [WARNING] : [];
  }
}
