import path from 'node:path';
import { DatabaseSync } from 'node:sqlite';

/** Erases a stream of a SQLite log as releases before 0.14.0 did, so that no fold follows. */
export async function eraseLogOnly(relay: string, dataFolder: string, stream: string): Promise<void> {
  await fetch(`${relay}/v1/streams/${stream}`, { method: 'DELETE' });
  using log = new DatabaseSync(path.join(dataFolder, 'relay.sqlite'), { timeout: 10_000 });
  log.prepare('UPDATE stream_erasures SET erased_at = erased_at / 1000 WHERE stream_id = ?').run(stream);
}
