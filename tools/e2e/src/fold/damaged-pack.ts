import { DatabaseSync } from 'node:sqlite';
import type { Site } from '../testing/launcher.ts';

/** Damages the first pack of a SQLite log, and returns the number of its ops. A second call repairs the pack. */
export function flipBitOfPack(site: Site): number {
  using log = new DatabaseSync(`${site.folder}/data/relay.sqlite`, { timeout: 30_000 });
  const row = log.prepare('SELECT seq, pack, pack_ops FROM stream_rows WHERE pack_ops > 0 ORDER BY seq').get();
  const { seq, pack, pack_ops } = row as { seq: number; pack: Uint8Array; pack_ops: number };
  pack[pack.length >> 1]! ^= 1;
  log.prepare('UPDATE stream_rows SET pack = ? WHERE seq = ?').run(pack, seq);
  return pack_ops;
}
