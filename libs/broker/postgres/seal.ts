import type { PostgresConnection } from '@tidemark/driver/postgres';
import { QUEUE_SEALED, type QueueSeal } from '../seal.ts';

const TRIGGER = `SELECT FROM pg_trigger WHERE tgrelid = 'queue_batches'::regclass AND tgname = 'seal_queue'`;
const ENABLED = `${TRIGGER} AND tgenabled <> 'D'`;

/**
 * The lock waits for the publishes in progress. Earlier releases answer the state 55000 with 503, and log the text. The
 * trigger also refuses to open a queue, which ingest does at its start.
 */
const SET = `
  DO $$ BEGIN
    LOCK TABLE queue_batches IN SHARE ROW EXCLUSIVE MODE;
    IF NOT EXISTS (${TRIGGER}) THEN
      CREATE OR REPLACE FUNCTION seal_queue() RETURNS trigger LANGUAGE plpgsql
      AS $body$ BEGIN RAISE '${QUEUE_SEALED}' USING ERRCODE = '55000'; END $body$;
      CREATE TRIGGER seal_queue BEFORE INSERT ON queue_batches FOR EACH STATEMENT EXECUTE FUNCTION seal_queue();
    END IF;
    ALTER TABLE queue_batches ENABLE ALWAYS TRIGGER seal_queue;
  END $$`;

/** The trigger is only disabled, because dropping it would have to wait for a running dump. */
const LIFT = `
  DO $$ BEGIN
    IF EXISTS (${ENABLED}) THEN ALTER TABLE queue_batches DISABLE TRIGGER seal_queue; END IF;
  END $$`;

export function postgresSeal(connection: PostgresConnection): QueueSeal {
  const run = async (text: string): Promise<void> => void (await connection.write([{ text, values: [] }]));
  return {
    isSet: async () => (await connection.read({ text: ENABLED, values: [], isUrgent: true })).length > 0,
    set: () => run(SET),
    lift: () => run(LIFT),
  };
}
