import { QUEUE_SEALED, type QueueSeal } from '../seal.ts';
import type { QueueFile } from './schema.ts';
import type { QueueWriteBatcher } from './writes.ts';

/** Ingest opens its queues at its start, so with the last two an earlier release does not start either. */
const TRIGGERS = Object.entries({
  seal_messages: 'INSERT ON messages',
  seal_new_queues: 'INSERT ON queues',
  seal_budgets: 'UPDATE OF bytes_max ON queues',
});

const IS_SET = `SELECT 1 FROM sqlite_schema WHERE name = 'seal_messages'`;
const SET = TRIGGERS.map(
  ([name, write]) =>
    `CREATE TRIGGER IF NOT EXISTS ${name} BEFORE ${write} BEGIN SELECT RAISE(ABORT, '${QUEUE_SEALED}'); END`,
);
const LIFT = TRIGGERS.map(([name]) => `DROP TRIGGER IF EXISTS ${name}`);

export function embeddedSeal(file: QueueFile, writes: QueueWriteBatcher): QueueSeal {
  const run = (statements: readonly string[]): Promise<void> =>
    writes.run({ work: () => void file.db.exec(statements.join(';')), durable: true, wakes: false });
  return {
    isSet: async () => file.read(() => file.db.prepare(IS_SET).get() !== undefined),
    set: () => run(SET),
    lift: () => run(LIFT),
  };
}
