// The bytes that AWS bills for the DynamoDB tables that grow with every event, and what they cost.
import { type DynamoDBClient, paginateScan } from '@aws-sdk/client-dynamodb';
import { itemBytes } from '@tidemark/tools-services';
import type { Rows } from './publish.ts';

/** USD for a GB and month in us-east-1, as of October 2026. */
const PRICES = { storage: 0.25, recovery: 0.2 };
const GB = 2 ** 30;
/** AWS adds this to the size of each stored item. */
const OVERHEAD_BYTES = 100;
/** `hasRecovery` says whether the templates of docker/aws turn on point-in-time recovery. */
const TABLES = [
  { name: 'tidemark_ops', content: 'the op and its op id', hasRecovery: true },
  { name: 'tidemark_views', content: 'the document', hasRecovery: true },
  { name: 'tidemark_dedupe', content: 'the event id', hasRecovery: false },
];

/** The billed bytes of each table, by its name. */
export type Storage = ReadonlyMap<string, number>;

export async function readStorage(client: DynamoDBClient): Promise<Storage> {
  const storage = new Map<string, number>();
  for (const { name } of TABLES) {
    let bytes = 0;
    for await (const { Items = [] } of paginateScan({ client }, { TableName: name, ConsistentRead: true }))
      for (const item of Items) bytes += OVERHEAD_BYTES + itemBytes(asSent(item));
    storage.set(name, bytes);
  }
  return storage;
}

/** For each table and for all: the bytes that one of `events` added, and the USD a month for a million. */
export function storageRows(before: Storage, after: Storage, events: number): Rows {
  const rows: Rows = {};
  const all = { bytes: 0, usd: 0 };
  for (const { name, content, hasRecovery } of TABLES) {
    const bytes = (after.get(name)! - before.get(name)!) / events;
    const usd = ((1e6 * bytes) / GB) * (PRICES.storage + (hasRecovery ? PRICES.recovery : 0));
    rows[`${content}, in \`${name}\``] = { bytes, usd };
    all.bytes += bytes;
    all.usd += usd;
  }
  return { ...rows, 'in all': all };
}

/** The SDK decodes binary values, whereas `itemBytes` takes them in base64. */
function asSent(item: object): Parameters<typeof itemBytes>[0] {
  const encode = (_key: string, value: unknown): unknown =>
    value instanceof Uint8Array ? Buffer.from(value).toString('base64') : value;
  return JSON.parse(JSON.stringify(item, encode));
}
