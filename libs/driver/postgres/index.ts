/** How adapters reach Postgres: connections, transactions, migrations, and what its errors mean. */
export { type Ask, NEW_DATABASE, PostgresConnection, type Statement, type WriteOptions } from './connection.ts';
export { mapError, type PostgresUse } from './errors.ts';
export { changeOnce, type DatabaseOptions, migrate, openPostgres, type PostgresSchema } from './open.ts';
export { type PostgresPool, sessionOf } from './pool.ts';
export { uuidArray, uuidsIn } from './uuid-array.ts';
export { channelOf, type ListenOptions, Notifier, PostgresListener } from './listener.ts';
