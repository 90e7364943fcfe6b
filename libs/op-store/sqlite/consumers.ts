import type { ConsumerStore } from '../consumers.ts';
import { SqlConsumerStore } from '../sql-consumers.ts';
import { type Sql, sql } from '../sql-lifetime.ts';
import type { SqliteConnection } from './connection.ts';
import { preparing } from './raised-format.ts';

const TABLES = [
  sql`
    CREATE TABLE IF NOT EXISTS stream_consumers (
      stream_id text NOT NULL,
      name      text NOT NULL,
      version   text NOT NULL,
      state     text NOT NULL,
      PRIMARY KEY (stream_id, name)) WITHOUT ROWID`,
  sql`
    CREATE TABLE IF NOT EXISTS consumer_relays (
      worker   text    NOT NULL PRIMARY KEY,
      until_ms integer NOT NULL) WITHOUT ROWID`,
];

export function sqliteConsumers(connection: SqliteConnection): ConsumerStore {
  const prepared = preparing(connection.handle);
  const write = (statements: readonly Sql[]): Promise<boolean> => connection.write({ kind: 'statements', statements });
  return new SqlConsumerStore({
    read: ({ text, values }) => connection.read(() => prepared(text).raw().all(values) as unknown[][]),
    write,
    createTables: async () => void (await write(TABLES)),
    hasTables: sql`SELECT 1 FROM sqlite_schema WHERE name = 'stream_consumers'`,
    isStorable: () => true,
  });
}
