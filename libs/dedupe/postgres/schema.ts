import type { PostgresSchema } from '@tidemark/driver/postgres';
import type { MigrationInterface, QueryRunner } from 'typeorm';

/** The values of `state` in `dedupe_claims`. */
export const CLAIMED = 0;
export const COMMITTED = 1;
export const TAKEN_OVER = 2;

/**
 * `dedupe_ids`: a row is one id, under the 16 bytes of `idKey`. It is written once, with the claim that took it.
 *
 * `dedupe_claims`: a row says how all ids of one claim stand, so a commit changes one row instead of one for each id.
 * `state` is 0 while the ids are claimed, 1 when they are committed, 2 when a later claim has taken some of them.
 * `ends_at` ends the lease or the retention. Until `forget_at` an id that is claimed again stands for the event
 * `occurrence`.
 *
 * An id whose claim has no row is committed forever. So no statement writes an id without its claim in the same
 * transaction, and none removes a claim without its ids, except to commit them forever.
 */
class CreateTables implements MigrationInterface {
  async up(runner: QueryRunner): Promise<void> {
    await runner.query(`
      CREATE TABLE dedupe_ids (key uuid PRIMARY KEY, claim bigint NOT NULL);
      CREATE INDEX dedupe_ids_claim ON dedupe_ids (claim);
      CREATE TABLE dedupe_claims (
        id         bigint PRIMARY KEY,
        state      smallint NOT NULL,
        occurrence bigint NOT NULL,
        ends_at    timestamptz NOT NULL,
        forget_at  timestamptz NOT NULL)
        WITH (fillfactor = 50, autovacuum_vacuum_scale_factor = 0, autovacuum_vacuum_threshold = 1000);
      CREATE INDEX dedupe_claims_forget ON dedupe_claims (forget_at)`);
  }

  async down(): Promise<void> {}
}

export const SCHEMA: PostgresSchema = { formatTable: 'dedupe_format', lockClass: 7, migrations: [CreateTables] };
