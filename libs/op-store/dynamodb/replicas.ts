import { createHash } from 'node:crypto';
import {
  type CancellationReason,
  DeleteItemCommand,
  PutItemCommand,
  QueryCommand,
  TransactWriteItemsCommand,
} from '@aws-sdk/client-dynamodb';
import {
  cancellationReasons,
  type DynamoClient,
  mapError,
  mapWriteError,
  paginate,
  PASSING_REASONS,
} from '@tidemark/driver/dynamodb';
import { backoffMs, compareUtf8, Fault, type Runtime } from '@tidemark/kernel';
import {
  PREFIX_CANDIDATES_MAX,
  prefixesExhausted,
  prefixesFor,
  type PrefixRegistry,
  type PresenceBoard,
  type PresentMachine,
  type PresentMachines,
  registration,
} from '../port.ts';
import { Items } from './items.ts';
import { assertStreamId, isStreamId, type Item } from './op-row.ts';

export interface PresenceOptions {
  readonly client: DynamoClient;
  /** The registry table. */
  readonly table: string;
}

export type RegistryOptions = PresenceOptions & Runtime;

/** Repeats of one claim after a conflict or throttling; the waits between them add up to less than 115 ms. */
const CLAIM_RETRIES_MAX = 5;
const CLAIM_BACKOFF = { baseMs: 5, ceilingMs: 40 };

/** The time budget of one call, which is checked before each candidate. */
const REGISTER_BUDGET_MS = 5000;

/**
 * A replica asks again before every sync. The answer to a known one is a single read, since claims never change. A
 * claim is one transaction that creates two rows, one for the prefix and one for the replica: however many replicas
 * race, a prefix has one owner and a replica one prefix. A claim whose answer was lost is found by the next call.
 */
export function dynamodbPrefixRegistry(
  options: RegistryOptions,
  candidatesMax = PREFIX_CANDIDATES_MAX,
): PrefixRegistry {
  const { clock } = options;
  return {
    async register(stream, requested, replicaUuid) {
      assertStorable(stream, { prefix: requested, replica_uuid: replicaUuid });
      const endsAtMs = clock.monotonic() + REGISTER_BUDGET_MS;
      const known = await ownedPrefix(options, stream, replicaUuid);
      if (known !== null) return registration(requested, known);
      for (const prefix of prefixesFor(requested, replicaUuid, candidatesMax)) {
        if (clock.monotonic() >= endsAtMs) throw overBudget();
        const owned = await claim(options, stream, prefix, replicaUuid);
        if (owned !== null) return registration(requested, owned);
      }
      throw prefixesExhausted(candidatesMax);
    },
  };
}

/** The prefix that the replica owns now; null when the given one belongs to another replica. */
async function claim(
  options: RegistryOptions,
  stream: string,
  prefix: string,
  replicaUuid: string,
): Promise<string | null> {
  for (let retries = 0; ; retries++) {
    const reasons = await sendClaim(options, stream, prefix, replicaUuid);
    if (reasons === null) return prefix;
    const refusal = settleClaim(reasons);
    if (refusal === 'taken') return null;
    if (refusal === 'own') return ownPrefix(options, stream, replicaUuid);
    if (refusal === 'fatal') throw refused(reasons);
    if (retries === CLAIM_RETRIES_MAX) throw contended();
    await options.sleeper.sleep(backoffMs(retries, CLAIM_BACKOFF, options.random));
  }
}

/** Index of a claim's two items in its transaction, and so in its cancellation reasons. */
const PREFIX_ITEM = 0;
const UUID_ITEM = 1;

/** null when the claim is stored; otherwise why it is not. */
async function sendClaim(
  { client, table }: RegistryOptions,
  stream: string,
  prefix: string,
  replicaUuid: string,
): Promise<readonly CancellationReason[] | null> {
  const put = (Item: Record<string, { S: string }>) => ({
    Put: { TableName: table, Item, ConditionExpression: 'attribute_not_exists(stream_id)' },
  });
  const items = [];
  items[PREFIX_ITEM] = put({ ...registryKey(stream, 'prefix', prefix), replica_uuid: { S: replicaUuid } });
  items[UUID_ITEM] = put({ ...registryKey(stream, 'uuid', replicaUuid), prefix: { S: prefix } });
  try {
    await client.send(new TransactWriteItemsCommand({ TransactItems: items }));
    return null;
  } catch (thrown) {
    const reasons = cancellationReasons(thrown);
    if (reasons.length > 0) return reasons;
    throw mapWriteError(thrown, table);
  }
}

/**
 * Why a claim was cancelled.
 *
 * | refusal     | meaning                                                     | next                        |
 * |-------------|-------------------------------------------------------------|-----------------------------|
 * | `own`       | this replica has claimed a prefix meanwhile                 | read it, and answer with it |
 * | `taken`     | another replica owns this prefix                            | the next candidate          |
 * | `transient` | the claim met another transaction, or was throttled         | the same claim after a wait |
 * | `fatal`     | anything else                                               | a fault                     |
 */
export type ClaimRefusal = 'own' | 'taken' | 'transient' | 'fatal';

const FAILED = 'ConditionalCheckFailed';

/**
 * Certain reasons come before passing ones. The replica's own claim comes first, since its answer must never change.
 */
export function settleClaim(reasons: readonly CancellationReason[]): ClaimRefusal {
  if (reasons[UUID_ITEM]?.Code === FAILED) return 'own';
  if (reasons[PREFIX_ITEM]?.Code === FAILED) return 'taken';
  return reasons.some(({ Code }) => PASSING_REASONS.has(Code ?? '')) ? 'transient' : 'fatal';
}

/** What this replica has claimed at the same time, through another call or relay. */
async function ownPrefix(options: RegistryOptions, stream: string, replicaUuid: string): Promise<string> {
  const owned = await ownedPrefix(options, stream, replicaUuid);
  if (owned === null)
    throw new Fault('corrupt', `${options.table}: the claim of a replica was deleted while it was read`);
  return owned;
}

async function ownedPrefix(options: RegistryOptions, stream: string, replicaUuid: string): Promise<string | null> {
  const { client, table } = options;
  const item = await new Items(client, table).get(registryKey(stream, 'uuid', replicaUuid));
  if (item === undefined) return null;
  const prefix = item['prefix']?.S;
  if (prefix === undefined) throw new Fault('corrupt', `${table}: the claim of a replica has no text attribute prefix`);
  return prefix;
}

function refused(reasons: readonly CancellationReason[]): Fault {
  const texts = reasons.map(({ Code, Message }) => (Message === undefined ? Code : `${Code}: ${Message}`));
  return new Fault('internal', `DynamoDB refused the claim of a prefix (${texts.join('; ')})`, { outcome: 'not-done' });
}

function contended(): Fault {
  const what = `the claim of a prefix conflicted with other transactions ${CLAIM_RETRIES_MAX + 1} times in a row`;
  return new Fault('unavailable', what, { retryAfterMs: 1000 });
}

function overBudget(): Fault {
  const took = `the search for a free prefix took longer than ${REGISTER_BUDGET_MS} ms`;
  return new Fault('unavailable', took, { retryAfterMs: 1000 });
}

/** A machine, and what its announcement forgot: machines that were last seen before that second. */
interface Row extends PresentMachine {
  readonly forgetBeforeSecs: bigint;
}

/** Answers of at most 1 MB each, which is some thousand machines. */
const PAGES_MAX = 2;

/**
 * Each announcement overwrites the machine's row, whatever the clocks say. Only `clear` deletes: a row has the end of
 * its own retention for the table's TTL, which may come late or never, and a list leaves out the machines that a newer
 * announcement in it has forgotten. Lists are read eventually consistent: they are asked for often, and presence is
 * only what the machines claim.
 */
export function dynamodbPresenceBoard({ client, table }: PresenceOptions): PresenceBoard {
  return {
    async announce(stream, { machineId, name, intervalSecs }, nowSecs, forgetBeforeSecs) {
      assertStorable(stream, { machine_id: machineId, name });
      const Item = {
        stream_id: { S: stream },
        sk: { S: MACHINE + machineId },
        name: { S: name },
        last_seen: { N: String(nowSecs) },
        interval_secs: { N: String(intervalSecs) },
        expires_at: { N: String(nowSecs + (nowSecs - forgetBeforeSecs)) },
      };
      await client.send(new PutItemCommand({ TableName: table, Item })).catch((thrown: unknown) => {
        throw mapWriteError(thrown, table);
      });
    },

    async machines(stream, seenSinceSecs, limit) {
      if (!isStreamId(stream)) return { machines: [], truncated: false };
      const rows: Row[] = [];
      let pages = 0;
      for await (const page of queryPages({ client, table }, machinesSince(stream, seenSinceSecs))) {
        for (const item of page.Items ?? []) rows.push(toRow(item, table));
        if (++pages === PAGES_MAX) return listOf(rows, limit, page.LastEvaluatedKey !== undefined);
      }
      return listOf(rows, limit, false);
    },

    async clear(stream) {
      if (isStreamId(stream)) await deleteMachines({ client, table }, stream);
    },
  };
}

async function deleteMachines({ client, table }: PresenceOptions, stream: string): Promise<void> {
  const query = { ...machinesSince(stream, 0n), ProjectionExpression: 'stream_id, sk', ConsistentRead: true };
  for await (const page of queryPages({ client, table }, query)) {
    for (const Key of page.Items ?? []) {
      await client.send(new DeleteItemCommand({ TableName: table, Key })).catch((thrown: unknown) => {
        throw mapWriteError(thrown, table);
      });
    }
  }
}

function queryPages({ client, table }: PresenceOptions, query: Omit<QueryCommand['input'], 'TableName'>) {
  return paginate((from) =>
    client.send(new QueryCommand({ TableName: table, ...query, ExclusiveStartKey: from })).catch((thrown: unknown) => {
      throw mapError(thrown, table);
    }),
  );
}

const MACHINE = 'machine#';

function machinesSince(stream: string, seenSinceSecs: bigint) {
  return {
    KeyConditionExpression: 'stream_id = :stream AND begins_with(sk, :machine)',
    FilterExpression: 'last_seen >= :since',
    ExpressionAttributeValues: {
      ':stream': { S: stream },
      ':machine': { S: MACHINE },
      ':since': { N: String(seenSinceSecs) },
    },
  };
}

/** Leaves out the machines that a later announcement of the stream has forgotten. */
function listOf(rows: readonly Row[], limit: number, isCut: boolean): PresentMachines {
  const forgotten = rows.reduce((most, row) => (row.forgetBeforeSecs > most ? row.forgetBeforeSecs : most), 0n);
  const seen = rows.filter(({ lastSeenSecs }) => lastSeenSecs >= forgotten).sort(mostRecentFirst);
  const machines = seen
    .slice(0, limit)
    .map(({ machineId, name, intervalSecs, lastSeenSecs }) => ({ machineId, name, intervalSecs, lastSeenSecs }));
  return { machines, truncated: isCut || seen.length > limit };
}

function toRow(item: Item, table: string): Row {
  const text = (attribute: string, type: 'S' | 'N'): string => {
    const value = (item[attribute] as Readonly<Record<string, unknown>> | undefined)?.[type];
    if (typeof value === 'string') return value;
    throw new Fault('corrupt', `${table}: the row of a machine has no attribute ${attribute} of type ${type}`);
  };
  const lastSeenSecs = BigInt(text('last_seen', 'N'));
  const retentionSecs =
    item['expires_at'] === undefined ? lastSeenSecs : BigInt(text('expires_at', 'N')) - lastSeenSecs;
  return {
    machineId: text('sk', 'S').slice(MACHINE.length),
    name: text('name', 'S'),
    intervalSecs: BigInt(text('interval_secs', 'N')),
    lastSeenSecs,
    forgetBeforeSecs: lastSeenSecs - retentionSecs,
  };
}

function mostRecentFirst(a: PresentMachine, b: PresentMachine): number {
  if (a.lastSeenSecs !== b.lastSeenSecs) return a.lastSeenSecs < b.lastSeenSecs ? 1 : -1;
  return compareUtf8(a.machineId, b.machineId);
}

/** DynamoDB's limit for a sort key, in UTF-8 bytes. */
const SORT_KEY_BYTES_MAX = 1024;
/** Keeps an item of the registry far below DynamoDB's 400 KB. */
const TEXT_BYTES_MAX = 128 * 1024;

/**
 * Key of a claim's row. `sk` is `<row>#<text>`. A text that is too long for a key is replaced by its SHA-256, as
 * `<row>-sha256#<hex>`, which no other text can have.
 */
export function registryKey(stream: string, row: 'prefix' | 'uuid', text: string) {
  const plain = `${row}#${text}`;
  const isShort = Buffer.byteLength(plain) <= SORT_KEY_BYTES_MAX;
  const sha256 = (): string => createHash('sha256').update(text).digest('hex');
  return { stream_id: { S: stream }, sk: { S: isShort ? plain : `${row}-sha256#${sha256()}` } };
}

/** Throws `malformed` when the table can hold nothing of the stream; `invalid` when one of the texts is too long. */
export function assertStorable(stream: string, texts: Readonly<Record<string, string>>): void {
  assertStreamId(stream);
  for (const [name, text] of Object.entries(texts))
    if (Buffer.byteLength(text) > TEXT_BYTES_MAX)
      throw new Fault('invalid', `${name} is longer than ${TEXT_BYTES_MAX} bytes`);
}
