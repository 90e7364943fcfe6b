import { randomUUID } from 'node:crypto';
import { mkdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { parseEnv } from 'node:util';
import { QueryCommand } from '@aws-sdk/client-dynamodb';
import { until } from '@tidemark/kernel/testing';
import { type FaultProxy, limitWriteUnits, type Match, startFaultProxy, throttle } from '@tidemark/tools-services';
import { ask } from '../testing/http.ts';
import type { ServiceName } from '../testing/launcher.ts';
import { eagerRetention, start } from '../testing/lifetime-drill.ts';
import { type DynamodbPlace, dynamodbPlace } from '../testing/lifetime-dynamodb.ts';
import { closedAfterTest, newFolder } from '../testing/lifetime-places.ts';
import { operatorCommand, type Said } from '../testing/operator-command.ts';

export const STREAM = '0.usage';
const BATCH_EVENTS = 100;

export interface Load {
  /** So many events are moved, and as many again are posted afterwards. */
  readonly events: number;
  readonly eventBytes: number;
}

interface Cost {
  units: number;
  throttled: number;
}

/** Runs all bulk work on two sites, of which one is throttled, and compares their costs. Returns a line for each. */
export async function expectBulkWorkToFinish(endpoint: string, load: Load): Promise<string[]> {
  const costsOf = async (isLimited: boolean) => (await ThrottledSite.open(endpoint, isLimited)).doBulkWork(load);
  const [free, limited] = await Promise.all([costsOf(false), costsOf(true)]);
  const rows = [...limited].map(([work, cost]) => ({ work, ...cost, needed: free.get(work)!.units }));
  const unitsMin = (load.events - 1) * Math.ceil(load.eventBytes / 1024);
  expect(rows.filter(({ throttled, needed }) => throttled === 0 || needed < unitsMin)).toEqual([]);
  expect(rows.filter(({ units, needed }) => units > 1.2 * needed)).toEqual([]);
  return rows.map((row) => `${row.work}: ${row.units} write units for ${row.needed}, ${row.throttled} calls throttled`);
}

/** Writes of the stream's ops and documents, and of ids. Leases and the like cost by time, not by work. */
export const bulkWrites: Match = ({ costs }) =>
  costs.some(({ action: { table, item } }) =>
    /^(ops|views)/.test(table) ? item?.['stream_id']?.['S'] === STREAM : String(item?.['pk']?.['S']).startsWith('0/'),
  );

/**
 * Matches one write in 200, the second at first, and its next three attempts, as if others used up the key. A slow
 * machine never reaches the limit by itself, and neither does a cut.
 */
function unluckyWrites(): Match {
  const refusalsLeft = new Map<string, number>();
  let writes = 0;
  return (call) => {
    if (!bulkWrites(call)) return false;
    const key = JSON.stringify(call.actions[0]);
    const left = refusalsLeft.get(key) || (++writes % 200 === 2 ? 4 : 0);
    if (left > 0) refusalsLeft.set(key, left - 1);
    return left > 0;
  };
}

/** An installation with one table. It begins on SQLite, and has empty DynamoDB tables behind a fault proxy. */
export class ThrottledSite {
  readonly proxy: FaultProxy;
  readonly env: NodeJS.ProcessEnv;
  readonly #place: DynamodbPlace;
  readonly #isLimited: boolean;
  readonly #retention = eagerRetention();
  readonly #services = new Map<ServiceName, Awaited<ReturnType<typeof start>>>();
  readonly #costs = new Map<string, Cost>();
  #posted = 0;

  private constructor(proxy: FaultProxy, place: DynamodbPlace, isLimited: boolean) {
    this.proxy = proxy;
    this.#place = place;
    this.#isLimited = isLimited;
    const tables = newFolder();
    mkdirSync(path.join(tables, '0/tables'), { recursive: true });
    writeFileSync(
      path.join(tables, '0/tables/usage.json'),
      '{"revision":1,"totals":{"all":{"by":["city"],"sum":["n"]}}}',
    );
    this.env = {
      ...this.#retention,
      ...newLogTables(),
      TIDEMARK_ARCHIVE: undefined,
      RELAY_RETENTION_FILE: undefined,
      TIDEMARK_TABLES_DIR: tables,
      FOLD_VIEWS_TABLE: `views_${randomUUID()}`,
      FOLD_LEASES_TABLE: `leases_${randomUUID()}`,
      INGEST_DEDUPE_TABLE: `dedupe_${randomUUID()}`,
      INGEST_DEDUPE_TIMEOUT_MS: '20000',
      DYNAMODB_ENDPOINT: proxy.endpoint,
      AWS_ACCESS_KEY_ID: 'e2e',
      AWS_SECRET_ACCESS_KEY: 'e2e',
      AWS_PROFILE: undefined,
    };
  }

  static async open(endpoint: string, isLimited = false): Promise<ThrottledSite> {
    const proxy = closedAfterTest(await startFaultProxy(endpoint));
    const site = new ThrottledSite(proxy, await dynamodbPlace(proxy.endpoint), isLimited);
    await site.succeeds('tables');
    return site;
  }

  async doBulkWork(load: Load): Promise<ReadonlyMap<string, Cost>> {
    await this.#move(load);
    await this.#cutAndRestore(load);
    // The newest op is never archived, so the restore has lost it.
    const events = 2 * load.events - 1;
    await this.start('relay');
    await this.#measure('catch-up', async () => {
      await this.start('fold-worker');
      await this.untilCounted(events);
    });
    await this.#measure('rebuild', async () => {
      const { epoch } = await ask<{ epoch: number }>(`${this.url('fold-worker')}/v1/streams/${STREAM}/watermark`);
      await ask(`${this.url('fold-worker')}/v1/streams/${STREAM}/rebuild`, '{}');
      await until(async () => !(await this.#hasDocuments(String(epoch).padStart(10, '0'))), 100);
      await this.untilCounted(events);
    });
    await this.#measure('erasure', () => this.succeeds('erase', STREAM, '--yes'));
    expect([await this.#firstSeq(), await this.#hasDocuments('0')]).toEqual([undefined, false]);
    await this.#stop();
    return this.#costs;
  }

  async #move(load: Load): Promise<void> {
    await this.start('relay', 'ingest', 'fold-worker');
    await this.post(load);
    await this.untilCounted(load.events);
    await this.#stop();
    await this.#measure('move', async () => {
      const said = await this.succeeds('log', 'move', 'dynamodb', '--finish');
      Object.assign(this.env, parseEnv(said.split('Start all services with:')[1]!));
    });
  }

  /** The backup is older than the second half of the events, which the restore takes from the archive. */
  async #cutAndRestore(load: Load): Promise<void> {
    const { TIDEMARK_ARCHIVE, RELAY_RETENTION_FILE } = this.#retention;
    Object.assign(this.env, { TIDEMARK_ARCHIVE });
    await this.start('relay', 'ingest');
    const [original, backup] = [{ ...this.env }, newLogTables()];
    expect(await operatorCommand('tidemark', { ...process.env, ...original, ...backup })('tables')).toMatchObject({
      code: 0,
    });
    for (const name of ['RELAY_DYNAMODB_TABLE', 'RELAY_DYNAMODB_REGISTRY_TABLE'])
      await this.#place.copyTable(original[name]!, backup[name]!);
    await this.post(load);
    await this.#stop();
    Object.assign(this.env, { RELAY_RETENTION_FILE });
    await this.#measure('cut', async () => {
      await this.start('relay');
      await until(async () => (await this.#firstSeq()) === String(2 * load.events), 100);
    });
    await this.#stop();
    Object.assign(this.env, original, backup);
    await this.#measure('restore', () => this.succeeds('restore', '--in-place'));
  }

  async #measure(name: string, work: () => Promise<unknown>): Promise<void> {
    const cost = { units: 0, throttled: 0 };
    const forwarded = new WeakSet<object>();
    this.proxy.add((call, forward) => {
      forwarded.add(call);
      return forward(call);
    });
    if (this.#isLimited) [limitWriteUnits(1000, 'stream_id'), throttle(unluckyWrites())].forEach(this.proxy.add);
    this.proxy.add(async (call, forward) => {
      const answer = await forward(call);
      if (!forwarded.has(call)) cost.throttled++;
      else if (bulkWrites(call)) for (const { units } of call.costs) cost.units += units;
      return answer;
    });
    await work();
    this.proxy.clear();
    this.#costs.set(name, cost);
    // A service that has to begin its work again logs the reason.
    const warnings = [...this.#services.values()].flatMap(({ service }) => service.warnings());
    expect(warnings.filter((line) => line.includes('is throttled'))).toEqual([]);
  }

  async start(...names: ServiceName[]): Promise<void> {
    await Promise.all(names.map(async (name) => this.#services.set(name, await start(name, this.env))));
  }

  async #stop(): Promise<void> {
    await Promise.all([...this.#services.values()].map(({ service }) => service.stop()));
    this.#services.clear();
  }

  url(name: ServiceName): string {
    return this.#services.get(name)!.url;
  }

  tidemark(...args: string[]): Promise<Said> {
    const addresses = [...this.#services].map(([name, { url }]) => [
      `${name.split('-')[0]!.toUpperCase()}_ADDR`,
      new URL(url).host,
    ]);
    return operatorCommand('tidemark', { ...process.env, ...this.env, ...Object.fromEntries(addresses) })(...args);
  }

  async succeeds(...args: string[]): Promise<string> {
    const said = await this.tidemark(...args);
    if (said.code !== 0) throw new Error(`tidemark ${args.join(' ')}: ${JSON.stringify(said)}`);
    return said.stdout;
  }

  /** Resolves when the events are in the log. */
  async post({ events, eventBytes }: Load): Promise<void> {
    const text = 'x'.repeat(eventBytes - 50);
    for (let left = events; left > 0; left -= BATCH_EVENTS) {
      const numbers = Array.from({ length: Math.min(left, BATCH_EVENTS) }, () => ++this.#posted);
      const body = JSON.stringify(numbers.map((n) => ({ event_id: `e${n}`, city: 'Oslo', n, text })));
      expect(await ask(`${this.url('ingest')}/v1/ingest?table=usage`, body)).toMatchObject({ failed: 0 });
    }
    await until(
      async () => (await ask<{ pending: number }>(`${this.url('relay')}/v1/intake?wait=10`)).pending === 0,
      100,
    );
  }

  async untilCounted(count: number): Promise<void> {
    const { head } = await ask<{ head: number }>(`${this.url('relay')}/v1/streams/${STREAM}/head`);
    const route = `${this.url('fold-worker')}/v1/streams/${STREAM}`;
    await until(async () => (await ask<{ folded_through: number }>(`${route}/watermark`)).folded_through >= head, 100);
    expect(await ask(`${route}/documents/all`)).toMatchObject({
      documents: [{ fields: { body: { count, sum: { n: (count * (count + 1)) / 2 } } } }],
    });
  }

  async #firstSeq(): Promise<string | undefined> {
    return (await this.#firstItem(this.env.RELAY_DYNAMODB_TABLE, 'seq > :from', { N: '0' }))?.['seq']?.N;
  }

  async #hasDocuments(prefix: string): Promise<boolean> {
    return (await this.#firstItem(this.env.FOLD_VIEWS_TABLE, 'begins_with(sk, :from)', { S: prefix })) !== undefined;
  }

  async #firstItem(TableName: string | undefined, condition: string, from: { N: string } | { S: string }) {
    const query = new QueryCommand({
      TableName,
      KeyConditionExpression: `stream_id = :stream AND ${condition}`,
      ExpressionAttributeValues: { ':stream': { S: STREAM }, ':from': from },
      ConsistentRead: true,
      Limit: 1,
    });
    return (await this.#place.client.send(query)).Items?.[0];
  }
}

function newLogTables(): NodeJS.ProcessEnv {
  const ops = `ops_${randomUUID()}`;
  return { RELAY_DYNAMODB_TABLE: ops, FOLD_OPS_TABLE: ops, RELAY_DYNAMODB_REGISTRY_TABLE: `registry_${randomUUID()}` };
}
