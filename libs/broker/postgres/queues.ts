import type { PostgresConnection } from '@tidemark/driver/postgres';
import { Fault, type Random, highest } from '@tidemark/kernel';
import { type DeadLetter, type QueueStats, budgetBytes } from '../port.ts';
import type { QueueAges } from '../queue-ages.ts';
import { decodeMessages } from './messages.ts';
import { type DeliveredRun, countOf, openOf, runAt, runsIn, unionOf } from './places.ts';
import { AGAIN, CONSUMER, DEAD_LETTERS, DROP_DEAD_LETTER, JOIN, OPEN_QUEUE, PLACES, STATS } from './statements.ts';

export interface Queue {
  readonly id: number;
  readonly queueName: string;
  readonly name: string;
}

export async function openQueue(
  connection: PostgresConnection,
  random: Random,
  queueName: string,
  bytesMax: bigint,
): Promise<void> {
  const name = `postgres-${Buffer.from(random.bytes(8)).toString('hex')}`;
  await connection.write([{ text: OPEN_QUEUE, values: [Buffer.from(queueName), name, bytesMax] }]);
}

/** Undefined if there is no such queue. */
export async function findQueue(connection: PostgresConnection, queueName: string): Promise<Queue | undefined> {
  const text = 'SELECT id, name FROM queue_queues WHERE tenant = $1';
  const [row] = await connection.read<[number, string]>({ text, values: [Buffer.from(queueName)] });
  return row && { id: row[0], queueName, name: row[1] };
}

export async function queueNames(connection: PostgresConnection): Promise<string[]> {
  const rows = await connection.read<[Buffer]>({ text: 'SELECT tenant FROM queue_queues ORDER BY tenant', values: [] });
  return rows.map(([queueName]) => queueName.toString());
}

/** Where a consumer is, and the database's time. */
export type PlaceRow = [version: bigint, through: bigint, open: bigint[], nowUs: bigint];

/** The version is null if the consumer has lost its place. */
export type ConsumerRow = [id: number, ...PlaceRow] | [id: number, version: null];

/**
 * Finds a durable consumer. A new one begins with what the others have not settled; the first one with everything.
 */
export async function joinQueue(
  connection: PostgresConnection,
  { id, name }: Queue,
  consumer: string,
): Promise<ConsumerRow> {
  const values = [id, Buffer.from(consumer)];
  for (let tries = 0; tries < 2; tries++) {
    const [row] = await connection.read<ConsumerRow>({ text: CONSUMER, values, keepsPlan: true });
    if (row !== undefined) return row;
    await joinNew(connection, id, Buffer.from(consumer));
  }
  throw new Fault('unavailable', `${name} did not accept the consumer`);
}

async function joinNew(connection: PostgresConnection, queueId: number, consumer: Buffer): Promise<void> {
  const rows = await connection.read<Place>({ text: PLACES, values: [queueId] });
  const { through, open } = unsettled(rows);
  const places = { settled: through - countOf(open), bytes: 0n };
  if (through > 0n)
    places.bytes = (await bytesThrough(connection, queueId, through)) - (await bytesIn(connection, queueId, open));
  const values = [queueId, consumer, through, places.settled, places.bytes, openOf(open)];
  await connection.write([{ text: JOIN, values }]);
}

/** Where a consumer is. */
type Place = [through: bigint, open: bigint[]];

/** What some consumer has not settled: all after `through`, and the runs before it. */
function unsettled(rows: readonly Place[]): { through: bigint; open: DeliveredRun[] } {
  if (rows.length === 0) return { through: 0n, open: [] };
  const through = rows.map(([seq]) => seq).reduce((least, seq) => (seq < least ? seq : least));
  const all = rows.map(([, open]) => runsIn(open));
  return { through, open: unionOf(all, through) };
}

/** What was published up to a place, that one included. */
async function bytesThrough(connection: PostgresConnection, queueId: number, place: bigint): Promise<bigint> {
  const text = `
    SELECT nth, bytes, messages FROM queue_batches WHERE queue_id = $1 AND nth <= $2 AND nth + count > $2 ORDER BY nth DESC LIMIT 1`;
  const [row] = await connection.read<[bigint, bigint, Buffer]>({ text, values: [queueId, place] });
  if (row === undefined) return 0n;
  const [nth, bytes, messages] = row;
  return bytes - sizeOf(messages, (i) => nth + BigInt(i) > place);
}

async function bytesIn(
  connection: PostgresConnection,
  queueId: number,
  runs: readonly DeliveredRun[],
): Promise<bigint> {
  let bytes = 0n;
  // One response is limited in bytes, so several reads may be needed.
  for (let left = runs; left.length > 0;) {
    const values = [queueId, left.map(({ first }) => first), left.map(({ last }) => last)];
    const rows = await connection.read<[bigint, bigint, Buffer]>({ text: AGAIN, values });
    for (const [nth, , messages] of rows) bytes += sizeOf(messages, (i) => runAt(left, nth + BigInt(i)) !== undefined);
    const [nth, , messages] = rows.at(-1) ?? [];
    if (nth === undefined) break;
    left = runsFrom(left, nth + BigInt(decodeMessages(messages!).length));
  }
  return bytes;
}

const runsFrom = (runs: readonly DeliveredRun[], place: bigint): DeliveredRun[] =>
  runs.filter(({ last }) => last >= place).map((run) => (run.first < place ? { ...run, first: place } : run));

function sizeOf(messages: Buffer, counts: (i: number) => boolean): bigint {
  const counted = decodeMessages(messages).filter((_, i) => counts(i));
  return counted.reduce((sum, { table, key, body }) => sum + budgetBytes(table, key, body), 0n);
}

type StatsRow = [
  queueName: Buffer,
  bytesMax: bigint,
  last: bigint,
  bytes: bigint,
  deadLetters: bigint,
  through: bigint,
  open: bigint[],
  settledBytes: bigint,
  oldestUs: bigint | null,
];

/** Reads the statistics with one statement. Missing queues are left out. */
export async function queueStats(
  connection: PostgresConnection,
  ages: QueueAges,
  queueNames: readonly string[],
): Promise<Map<string, QueueStats>> {
  const rows = await connection.read<StatsRow>({
    text: STATS,
    values: [queueNames.map((queueName) => Buffer.from(queueName))],
  });
  const byQueue = Map.groupBy(rows, ([queueName]) => queueName.toString());
  return new Map([...byQueue].map(([queueName, consumers]) => [queueName, statsIn(consumers, ages)]));
}

/** The consumer that is furthest behind counts. */
function statsIn(consumers: readonly StatsRow[], ages: QueueAges): QueueStats {
  const [queueName, bytesMax, last, , deadLetters] = consumers[0]!;
  const places: Place[] = [];
  let [bytes, oldestUs] = [0n, 0n];
  for (const [, , , published, , through, open, settled, ageUs] of consumers) {
    places.push([through, open]);
    bytes = highest(bytes, published - settled);
    oldestUs = highest(oldestUs, ageUs ?? 0n);
  }
  const { through, open } = unsettled(places);
  const messages = last - through + countOf(open);
  const span = { oldest: open[0]?.first ?? through + 1n, newest: last, ageMs: Number(oldestUs) / 1000 };
  return { messages, bytes, bytesMax, deadLetters, oldestAgeMs: ages.observe(queueName.toString(), span) };
}

export async function deadLettersOf(
  connection: PostgresConnection,
  { id, queueName, name }: Queue,
  after: bigint,
  limit: number,
): Promise<DeadLetter[]> {
  type Row = [id: bigint, seq: bigint, message: Buffer, reason: Buffer, parkedAtMs: bigint];
  const rows = await connection.read<Row>({ text: DEAD_LETTERS, values: [id, after, limit] });
  return rows.map(([letter, seq, message, reason, parkedAtMs]) => {
    const { table, key, body } = decodeMessages(message)[0]!;
    const kept = { queue: name, seq, body, idempotencyKey: key, reason: reason.toString() };
    return { id: letter, topic: { queueName, table }, ...kept, parkedAtMs: Number(parkedAtMs) };
  });
}

export async function dropDeadLetter(connection: PostgresConnection, { id }: Queue, letter: bigint): Promise<boolean> {
  const [rows = []] = await connection.write([{ text: DROP_DEAD_LETTER, values: [id, letter] }]);
  return rows.length > 0;
}
