import type { Clock } from '@tidemark/kernel';
import { SqliteConnection } from '../../sqlite/connection.ts';
import { type SqliteStores, storesOn } from '../../sqlite/index.ts';
import { InlineWriter } from './scratch.ts';

export { changeRows, createUnpackedLog, packedOpsIn, useTinyPacks } from './formats.ts';

/** Like connectSqlite, but it writes on this thread: another takes longer to start than most tests take. */
export async function connectSqliteInline(file: string, clock: Clock): Promise<SqliteStores> {
  const options = { file, clock, sleeper: { sleep: async () => {} }, busyTimeoutMs: 60_000 };
  return storesOn(await SqliteConnection.open(options, new InlineWriter(options)), clock);
}
