import { withoutPartition } from '@tidemark/wire/partitions';

/** The stream of a table is `<tenant>.<table>`, both percent-encoded. */
export const streamOf = (tenant: string, table: string): string => `${escaped(tenant)}.${escaped(table)}`;

const escaped = (name: string): string =>
  encodeURIComponent(name.toWellFormed()).replace(
    /[.!~*'()]/g,
    (char) => `%${char.charCodeAt(0).toString(16).toUpperCase()}`,
  );

/** Returns null if the stream belongs to no table. */
export function topicOf(stream: string): { tenant: string; table: string } | null {
  const [tenant, table] = withoutPartition(stream)
    .split('.')
    .map((part) => new URLSearchParams(`name=${part}`).get('name')!);
  return tenant && table && streamOf(tenant, table) === withoutPartition(stream) ? { tenant, table } : null;
}

/** Whether the documents of this kind are the events of the stream's table. */
export const isRecords = (stream: string, kind: string): boolean => kind === topicOf(stream)?.table;

/** The rejected records of a table are the events of the table with this ending. */
export const REJECTED = '_rejected';

/** The records that a projection emits are the events of the table with this ending. */
export const EMITTED = '_emitted';

/** A table may only have the name of rejects, as `loans_rejected` beside a table `loans` without a sender. */
export const isRejectText = (record: string): boolean => /^\{"id":"[0-9a-f]{64}","error":"/.test(record);
