/** The archive records a table's layout, so that a backup from before the split can take back its partitions. */
import type { Archive } from '@tidemark/archive';
import { Fault } from '@tidemark/kernel';
import { copyConsumers, Layouts } from '@tidemark/op-store';
import { layoutName, layoutOp, type PartitionName, parsePartitionName } from '@tidemark/wire';
import { type LifetimeOptions, membersOf } from '../options.ts';
import { folderOf } from '../read/segment.ts';

/** It lies in the folder of the table's old stream. */
export const LAYOUT_FILE = 'layout.json';

/** Call it before the archive gets any file of the stream. It does nothing unless that is a partition. */
export async function noteLayout({ database }: LifetimeOptions, archive: Archive, partition: string): Promise<void> {
  const stream = await new Layouts(database).tableOfPartition(partition);
  if (stream === null) return;
  const text = JSON.stringify({ format: 1, stream, partitions: parsePartitionName(partition)!.partitions });
  await archive.put(`${folderOf(stream)}/${LAYOUT_FILE}`, Buffer.from(`${text}\n`));
}

/** Returns the table if the archive knows the stream as one of its partitions, else null. */
export async function notedTableOf(archive: Archive, stream: string): Promise<string | null> {
  const name = parsePartitionName(stream);
  const noted = name && (await notedLayout(archive, folderOf(name.table)));
  return noted && noted.partitions === name.partitions ? name.table : null;
}

/** Call it when the folder's old stream is recovered. It is idempotent, and returns warnings for the operator. */
export async function restoreLayout(options: LifetimeOptions, archive: Archive, folder: string): Promise<string[]> {
  const noted = await notedLayout(archive, folder);
  if (noted === null) return [];
  const { database, consumers } = options;
  const { table, partitions } = noted;
  if (consumers !== undefined && (await new Layouts(database).of(table)) === null)
    await copyConsumers({ ...options, consumers }, table, partitions);
  await database.append(layoutName(table), [layoutOp({ partitions, through: await database.head(table) })]);
  if ((await new Layouts(database).of(table))?.partitions === partitions) return [];
  const what = `the archive has ${partitions} partitions of ${table}, and this log has another layout`;
  return [`${what}: their events are not part of the table, so pull them and post them again`];
}

async function notedLayout(archive: Archive, folder: string): Promise<PartitionName | null> {
  const file = await archive.get(`${folder}/${LAYOUT_FILE}`);
  if (file === null) return null;
  const { stream, partitions } = membersOf(file);
  const first = parsePartitionName(`${stream}~1of${partitions}`);
  if (first !== null && folderOf(first.table) === folder) return first;
  throw new Fault('corrupt', `${folder}/${LAYOUT_FILE} in the archive is damaged: restore it from a copy`);
}
