import { DescribeTableCommand } from '@aws-sdk/client-dynamodb';
import { DescribeStreamCommand } from '@aws-sdk/client-dynamodb-streams';
import { type DynamoClient, faultOf, nameOf } from '@tidemark/driver/dynamodb';
import { type Clock, Fault, type Logger, mapConcurrent, type Sleeper } from '@tidemark/kernel';
import type { Censuses } from './census.ts';
import {
  CONTROL_KEY,
  controlOf,
  controlRow,
  freshRow,
  isShard,
  KEPT_MS,
  type LeaseRow,
  type LeaseTable,
  otherTable,
  shardKey,
  shardOf,
  TRIM_HORIZON,
} from './lease-table.ts';
import { generations, missingFrom, planLineage, type Shard, type ShardListing } from './lineage.ts';
import type { StreamsClient } from './shard.ts';

export interface DiscoveryOptions {
  readonly client: DynamoClient;
  readonly streams: StreamsClient;
  readonly opsTable: string;
  readonly name: string;
  readonly table: LeaseTable;
  readonly censuses: Censuses;
  readonly clock: Clock;
  readonly sleeper: Sleeper;
  readonly log: Logger;
  readonly discoveryMs: number;
  readonly lineageMs: number;
  readonly signal: AbortSignal;
}

/** The stream that is followed, with its last listing. */
export interface StreamListing {
  readonly arn: string;
  readonly label: string;
  readonly listing: ShardListing;
}

type Rows = Map<string, LeaseRow>;

/** A shard that the listings should show, and do not. */
interface Absence {
  readonly sinceMs: number;
  /** The complete listings that began at least `lineageMs` later. */
  listings: number;
}

/** Wait after a change, when more changes may follow. */
const HURRY_MS = 1000;

/** Rows of finished shards cost nothing, but a shard whose row is deleted too early is read again from the start. */
const LONG_MS = 3_600_000;

/**
 * A new shard may be listed `lineageMs` late, and any listing may omit one. So a shard is gone only if this many
 * listings lack it that began after that time.
 */
const AWAY_LISTINGS_MIN = 5;

const NOTE_EVERY_MS = 600_000;

const WRITES_MAX = 16;
const REMOVALS_MAX = 200;
/** If more shards than this have ended, all shards are listed instead of the children of each. */
const PARENTS_MAX = 5;

/**
 * Finds shards, and makes a row for each before it is read, parents first. A new stream of the table (the old one was
 * disabled, or the table was made again) is followed once every listed shard has a row; a census then names what no
 * stream has.
 */
export class Discovery {
  followed: StreamListing | null = null;
  readonly #options: DiscoveryOptions;
  #dueAtMs = -Infinity;
  #restMs = HURRY_MS;
  #absences = new Map<string, Absence>();
  #isOffLogged = false;
  /** Shards that ended since the last listing. */
  readonly #ended = new Set<string>();
  #childrenDueAtMs = Infinity;
  #childrenRestMs = HURRY_MS;

  constructor(options: DiscoveryOptions) {
    this.#options = options;
  }

  get dueAtMs(): number {
    return Math.min(this.#dueAtMs, this.#childrenDueAtMs);
  }

  /**
   * The shard of this row was read to its end, so its children may be listed now or soon. If a listing of all shards
   * takes several pages, only the children are listed.
   */
  ended({ key }: LeaseRow): void {
    const id = this.followed && shardOf(key, this.followed.label);
    const isShort = this.followed === null || this.followed.listing.size <= SHARDS_PER_PAGE;
    if (id === null || isShort || this.#ended.size === PARENTS_MAX) return this.hurry();
    this.#ended.add(id);
    this.#childrenDueAtMs = -Infinity;
    this.#childrenRestMs = HURRY_MS;
  }

  /** Lists all shards at the next turn, for example because one was not found. */
  hurry(): void {
    this.#restMs = HURRY_MS;
    this.#dueAtMs = -Infinity;
  }

  /** Whether the shard has been missing from the listings for so long that it must be gone. */
  isGone(shardId: string): boolean {
    return (this.#absences.get(shardId)?.listings ?? 0) >= AWAY_LISTINGS_MIN;
  }

  /** Lists the shards when it is time, and updates the rows. Returns whether it did. */
  async look(rows: Rows): Promise<boolean> {
    const { clock, discoveryMs, opsTable, name } = this.#options;
    const control = controlOf(rows.get(CONTROL_KEY));
    if (control !== null && control.opsTable !== opsTable)
      throw new Fault('misconfigured', otherTable(name, control.opsTable, opsTable));
    const isStale = this.followed === null || this.followed.label !== control?.label;
    if (!isStale && clock.monotonic() < this.#dueAtMs) {
      if (this.followed !== null && clock.monotonic() >= this.#childrenDueAtMs)
        await this.#lookForChildren(rows, this.followed);
      return false;
    }
    this.#dueAtMs = clock.monotonic() + this.#restMs;
    this.#restMs = Math.min(2 * this.#restMs, discoveryMs);
    const newest = await this.#newest();
    const isNew = control === null || newest.label > control.label;
    // Another worker may know a newer stream than this answer shows.
    const label = isNew ? newest.label : control.label;
    const arn = newest.arn.slice(0, newest.arn.length - newest.label.length) + label;
    const beganAtMs = clock.monotonic();
    const listing = await this.#list(arn, newest);
    this.#countListing(beganAtMs);
    const isReady = await this.#update(rows, label, listing, isNew);
    if (isNew && !(isReady && (await this.#options.censuses.begin(rows, opsTable, label)))) return false;
    // A census covers shards that still wait for a parent when they are found.
    if (!isNew) await this.#note(rows);
    this.followed = { arn, label, listing };
    this.#ended.clear();
    this.#childrenDueAtMs = Infinity;
    await this.#forgetOlder(rows, label);
    return true;
  }

  /** One child may be listed before the other, so this is repeated until all shards are listed. */
  async #lookForChildren(rows: Rows, followed: StreamListing): Promise<void> {
    this.#childrenDueAtMs = this.#options.clock.monotonic() + this.#childrenRestMs;
    this.#childrenRestMs *= 2;
    const listing = new Map(followed.listing);
    for (const parent of this.#ended)
      for (const [id, child] of await listShards(this.#options, followed.arn, parent)) listing.set(id, child);
    const restMs = this.#restMs;
    if (await this.#update(rows, followed.label, listing, false)) this.#restMs = restMs;
    this.followed = { ...followed, listing };
  }

  async #newest(): Promise<TableStream> {
    const { client, opsTable, signal, log } = this.#options;
    const newest = await newestStream(client, opsTable, signal);
    if (newest === null)
      throw new Fault('misconfigured', `the table "${opsTable}" has no stream: enable DynamoDB Streams`);
    if (!newest.isOn && !this.#isOffLogged)
      log.error({ table: opsTable }, 'the stream of the ops table is disabled: new ops are found by censuses only');
    this.#isOffLogged = !newest.isOn;
    return newest;
  }

  /** The shards of a disabled stream are gone after a day. */
  async #list(arn: string, { isOn }: TableStream): Promise<ShardListing> {
    try {
      return await listShards(this.#options, arn);
    } catch (thrown) {
      if (!isOn && nameOf((thrown as Error).cause) === 'ResourceNotFoundException') return new Map<string, Shard>();
      throw faultOf(thrown, `the stream ${arn}`);
    }
  }

  /** Makes and deletes rows. Returns whether every listed shard has a row now. */
  async #update(rows: Rows, label: string, listing: ShardListing, isNew: boolean): Promise<boolean> {
    const { table, censuses, clock, log } = this.#options;
    const shards = shardRows(rows, label);
    this.#watch(missingFrom(listing, shards), clock.monotonic());
    const { found, orphans, waiting, finished } = planLineage(
      listing,
      shards,
      (id) => this.isGone(id),
      (id) => this.#isLongAway(id),
    );
    if (orphans.length > 0 && !isNew) await censuses.request(`the parent of shard ${orphans[0]} was trimmed unread`);
    // They may have lost records that were trimmed already; their parents' ends do not show that.
    const listedAtMs = controlOf(rows.get(CONTROL_KEY))?.listedAtMs ?? 0;
    const nowMs = clock.now();
    if (found.length > 0 && !isNew && Math.abs(nowMs - listedAtMs) >= KEPT_MS)
      await censuses.request('the shards were not listed for too long');
    for (const generation of generations(found))
      await mapConcurrent(generation, WRITES_MAX, async ({ id, parent }) => {
        const row = freshRow(shardKey(label, id), TRIM_HORIZON, parent, nowMs);
        await table.create(row);
        rows.set(row.key, row);
      });
    await this.#remove(rows, finished);
    if (found.length > 0)
      log.info({ stream: label, shards: listing.size, found: found.length }, 'new shards were found');
    if (found.length > 0 || waiting > 0) this.#restMs = HURRY_MS;
    return waiting === 0;
  }

  /** Stores the time of this listing, if the stored one is some minutes old. It does not matter which worker does. */
  async #note(rows: Rows): Promise<void> {
    const seen = rows.get(CONTROL_KEY);
    const control = controlOf(seen);
    const listedAtMs = this.#options.clock.now();
    if (seen === undefined || control === null || Math.abs(listedAtMs - control.listedAtMs) < NOTE_EVERY_MS) return;
    const next = controlRow(seen, { ...control, listedAtMs });
    if (await this.#options.table.swap(seen, next)) rows.set(CONTROL_KEY, next);
  }

  /** Notes since when these have been missing from the listings. */
  #watch(missing: readonly string[], nowMs: number): void {
    this.#absences = new Map(missing.map((id) => [id, this.#absences.get(id) ?? { sinceMs: nowMs, listings: 0 }]));
  }

  #countListing(beganAtMs: number): void {
    for (const absence of this.#absences.values()) {
      if (beganAtMs - absence.sinceMs >= this.#options.lineageMs) absence.listings++;
    }
  }

  async #forgetOlder(rows: Rows, label: string): Promise<void> {
    const older = [...rows.values()].filter(({ key }) => isShard(key) && (key.split('/')[1] ?? '') < label);
    await this.#remove(rows, older);
  }

  /** Deletes some of them; the others follow after a later listing. */
  async #remove(rows: Rows, useless: readonly LeaseRow[]): Promise<void> {
    await mapConcurrent(useless.slice(0, REMOVALS_MAX), WRITES_MAX, async (row) => {
      await this.#options.table.remove(row);
      rows.delete(row.key);
    });
  }

  #isLongAway(id: string): boolean {
    const absence = this.#absences.get(id);
    return absence !== undefined && this.#options.clock.monotonic() - absence.sinceMs >= LONG_MS;
  }
}

/** Rows of one stream by shard id. */
export function shardRows(rows: ReadonlyMap<string, LeaseRow>, label: string): Map<string, LeaseRow> {
  const shards = [...rows.values()].map((row) => [shardOf(row.key, label), row] as const);
  return new Map(shards.flatMap(([id, row]) => (id === null ? [] : [[id, row]])));
}

/** The newest stream of a table. It can be read for a day after it was disabled. */
interface TableStream {
  readonly arn: string;
  /** Later streams of a table have later labels. */
  readonly label: string;
  readonly isOn: boolean;
}

/** Null if the table never had a stream. */
async function newestStream(
  client: DynamoClient,
  table: string,
  abortSignal: AbortSignal,
): Promise<TableStream | null> {
  const command = new DescribeTableCommand({ TableName: table });
  const { Table = {} } = await client.send(command, { abortSignal }).catch((thrown: unknown) => {
    throw faultOf(thrown, `the table "${table}"`);
  });
  const { LatestStreamArn: arn, LatestStreamLabel: label, StreamSpecification } = Table;
  if (arn === undefined) return null;
  return { arn, label: label ?? labelOf(arn), isOn: StreamSpecification?.StreamEnabled === true };
}

/** Extracts the label from `arn:aws:dynamodb:REGION:ACCOUNT:table/NAME/stream/LABEL`. */
const labelOf = (arn: string) => arn.slice(arn.lastIndexOf('/') + 1);

const SHARDS_PER_PAGE = 100;
/** This is far more than a table can have. */
const PAGES_MAX = 10_000;
/** AWS allows ten of these calls a second for all workers together, so the pages after these are read slowly. */
const QUICK_PAGES = 4;
const PAGE_MS = 250;

/**
 * All shards that DynamoDB lists now, or the children of one. Pages are read at different moments: a child may be
 * listed without its parent, or both may look open. Neither is an error.
 */
async function listShards(
  { streams, sleeper, signal }: Pick<DiscoveryOptions, 'streams' | 'sleeper' | 'signal'>,
  arn: string,
  parentId?: string,
): Promise<Map<string, Shard>> {
  const shards = new Map<string, Shard>();
  const filter = parentId === undefined ? {} : { ShardFilter: { Type: 'CHILD_SHARDS' as const, ShardId: parentId } };
  let after: string | undefined;
  for (let pages = 0; pages < PAGES_MAX; pages++) {
    if (pages >= QUICK_PAGES) await sleeper.sleep(PAGE_MS, signal);
    const from = after === undefined ? {} : { ExclusiveStartShardId: after };
    const command = new DescribeStreamCommand({ StreamArn: arn, ...filter, ...from });
    const { StreamDescription = {} } = await streams.send(command, { abortSignal: signal }).catch((thrown: unknown) => {
      throw faultOf(thrown, `the stream ${arn}`);
    });
    for (const { ShardId: id, ParentShardId: parent = null } of StreamDescription.Shards ?? [])
      if (id !== undefined) shards.set(id, { id, parent });
    after = StreamDescription.LastEvaluatedShardId;
    if (after === undefined) return shards;
  }
  throw new Fault('internal', `the stream ${arn} has too many pages of shards`);
}
