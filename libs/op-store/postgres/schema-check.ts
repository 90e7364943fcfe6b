import { type PostgresConnection, SERVER_ID, stateOf } from '@tidemark/driver/postgres';
import { Fault } from '@tidemark/kernel';

/** Differs in a copy of the log, also in one on the same server. */
const LOG_ID = `concat(${SERVER_ID}, ' ', 'stream_ops'::regclass::oid)`;

/** Returns the log's id, and what the log lacks. Indexes are found by their columns, because their names vary. */
const FIND_MISSING = `
  SELECT ${LOG_ID}, ARRAY(
    SELECT 'the enabled trigger ' || name
    FROM (VALUES ('note_changed_streams', 'stream_ops'), ('check_lifetime', 'log_lifetime')) needed (name, needed_by)
    JOIN pg_class ON relname = needed_by::name
      AND relnamespace = (SELECT relnamespace FROM pg_class WHERE oid = 'stream_ops'::regclass)
    WHERE NOT EXISTS (
      SELECT FROM pg_trigger WHERE tgrelid = 'stream_ops'::regclass AND tgname = name
        AND (tgenabled = 'A' OR tgenabled = 'O' AND current_setting('session_replication_role') <> 'replica'))
    UNION ALL
    SELECT 'a unique index on (stream_id, ' || name || ')' FROM unnest('{seq,op_id}'::name[]) name
    WHERE NOT EXISTS (
      SELECT FROM pg_index WHERE indrelid = 'stream_ops'::regclass AND indisunique AND indisvalid AND indpred IS NULL
        AND indnkeyatts = 2 AND ARRAY['stream_id', name] <@ ARRAY(
          SELECT attname FROM pg_attribute WHERE attrelid = indrelid AND attnum IN (indkey[0], indkey[1]))))`;

/** Plain SQL cannot raise an error, so this reads a setting that does not exist. The server logs its name. */
const FAIL = `SELECT current_setting('tidemark.new_server_is_checked_first')`;
const UNDEFINED_OBJECT = '42704';

/**
 * Refuses a log without its triggers or unique indexes, which tools that move a database often leave out. Such a log
 * would store ops twice, or where no fold finds them.
 *
 * Reading the catalog costs too much for every append. An append only proves, in its own transaction, that it has
 * reached the log that was last checked.
 */
export class SchemaCheck {
  readonly #connection: PostgresConnection;
  /** Empty unless the last check has passed. */
  #checkedLogId = '';

  constructor(connection: PostgresConnection) {
    this.#connection = connection;
  }

  /** Throws `misconfigured` if something is missing. Appends then fail until a check passes. */
  async run(): Promise<void> {
    const [row] = await this.#connection.read<[string, string[]]>({ text: FIND_MISSING, values: [], isUrgent: true });
    const [logId, missing] = row!;
    this.#checkedLogId = missing.length === 0 ? logId : '';
    if (missing.length === 0) return;
    const summary = `stream_ops lacks ${missing.join(' and ')}`;
    const fix = 'follow "Restore triggers and indexes" in docs/operating/repair.md';
    throw new Fault('misconfigured', `${this.#connection.where} takes no ops, because ${summary}: ${fix}`, { summary });
  }

  /** Returns the SQL that begins each transaction of an append. */
  precondition(): string {
    return `${FAIL} WHERE ${LOG_ID} <> '${this.#checkedLogId}'; `;
  }

  /** Runs an append that has the precondition. If that fails, it checks the log and repeats the append once. */
  async guard<T>(append: () => Promise<T>, isRepeat = false): Promise<T> {
    if (isRepeat || this.#checkedLogId === '') await this.run();
    try {
      return await append();
    } catch (thrown) {
      if (stateOf(thrown) !== UNDEFINED_OBJECT) throw thrown;
      if (!isRepeat) return this.guard(append, true);
      throw new Fault('unavailable', `${this.#connection.where} leads to several servers: retry`, { cause: thrown });
    }
  }
}
