import { mkdirSync } from 'node:fs';
import path from 'node:path';
import { openSqlite } from '@tidemark/driver/sqlite';
import Database from 'better-sqlite3';
import { OP_COLUMN_NAMES, OP_COLUMNS } from '../../op-columns.ts';
import { type PackCells, unpack } from '../../sqlite/pack.ts';
import { fittedTo } from '../../sqlite/raised-format.ts';
import { SCHEMA, startPacking } from '../../sqlite/schema.ts';

/** Creates an empty log in the format of 0.2.0. Only a file without any table counts as new. */
export async function createUnpackedLog(file: string): Promise<void> {
  mkdirSync(path.dirname(file), { recursive: true });
  new Database(file).exec('CREATE TABLE earlier (x)').close();
  (await openSqlite({ file, busyTimeoutMs: 5000, synchronous: 'NORMAL' }, SCHEMA)).exec('DROP TABLE earlier').close();
}

/**
 * Makes a new or existing log pack 2 to `opsMax` ops of any domain, with levels of 2, 4 and 8 ids. This is kept in the
 * file, so it holds for real services that start afterwards, and for backups.
 */
export async function useTinyPacks(file: string, opsMax = 2): Promise<void> {
  await startPacking(file);
  const rule = `UPDATE pack_rule SET ops_min = 2, ops_max = ${opsMax}, domain = NULL`;
  new Database(file).exec(`${rule}; UPDATE packed_levels SET ids_max = 2 << level WHERE level < 3`).close();
}

/** The number of ops that are stored in packs. */
export function packedOpsIn(file: string): number {
  const db = new Database(file, { readonly: true });
  try {
    return fittedTo(db).prepare('SELECT total(pack_ops) FROM stream_ops').pluck().get() as number;
  } finally {
    db.close();
  }
}

/** Runs SQL that was written for rows, in any format. Packs and their ids are first turned into rows. */
export function changeRows(file: string, text: string): void {
  const db = new Database(file);
  try {
    const isPacked = fittedTo(db).ids !== null;
    if (isPacked && /\b(stream_ops|cut_ops)\b/.test(text)) db.transaction(unpackAll).immediate(db);
    db.exec(isPacked ? text.replace(/\bstream_ops\b/g, 'stream_rows') : text);
  } finally {
    db.close();
  }
}

function unpackAll(db: Database.Database): void {
  const { cached, ids } = fittedTo(db);
  for (const stream of cached('SELECT stream_id FROM packed_streams').pluck().all() as string[]) {
    for (const { opId, seq } of ids!.idsIn({ stream, from: '', to: null })) {
      if (!ids!.find(stream, [opId])[0]!.isCut) continue;
      cached('INSERT INTO cut_ops SELECT number, ?, ? FROM stream_lifetimes WHERE stream_id = ?').run(
        opId,
        seq,
        stream,
      );
    }
  }
  const packs = cached('SELECT stream_id, seq, pack_ops, pack_bytes, pack FROM stream_rows WHERE pack_ops > 0').raw();
  const insert = cached(
    `INSERT INTO stream_rows (stream_id, seq, ${OP_COLUMN_NAMES}) VALUES (?, ?, ${OP_COLUMNS.map(() => '?')})`,
  );
  for (const [stream, seq, ...pack] of packs.all() as [string, bigint, ...PackCells][])
    for (let at = seq - pack[0]; at < seq; at++) insert.run(stream, unpack(seq, pack)!(at));
  db.exec('UPDATE stream_rows SET pack_ops = 0, pack_bytes = 0, pack = NULL; UPDATE packed_levels SET ids = 0');
  for (const level of [0, 1, 2, 3]) db.exec(`DELETE FROM packed_ids_${level}`);
}
