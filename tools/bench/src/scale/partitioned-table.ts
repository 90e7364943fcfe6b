import { strict as assert } from 'node:assert';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import {
  type FaultProxy,
  limitWriteUnits,
  type Server,
  startFaultProxy,
  startServices,
} from '@tidemark/tools-services';
import { connect } from 'nats';
import { makeTables } from '../fold/make-tables.ts';
import { getJson, nodeServer } from '../peers/processes.ts';
import { ADDRESSES, type App, APPS, metricOf, postJson, ROOT } from './deployment.ts';
import type { Workload } from './workloads.ts';

/** A twentieth of AWS's limit, so that one machine can saturate 16 keys. */
const UNITS_PER_SECOND = 50;
const READS = 20;
const POST_EVENTS = 1000;
const RUN_MS_MAX = 300_000;

export interface Turn {
  /** Events a second until they are folded, and until they are in the log. */
  readonly rate: number;
  readonly logRate: number;
  /** Write units for an event. */
  readonly logUnits: number;
  readonly viewUnits: number;
  /** The work of each relay, and of each fold-worker. */
  readonly appended: readonly number[];
  readonly folded: readonly number[];
}

/** The services on servers of their own, with the table `calls`. The ids are embedded. */
export class PartitionedTable {
  readonly #env: Record<string, string>;
  readonly #proxy: FaultProxy;
  readonly #workload: Workload;
  readonly #replicas: Record<App, Server[]> = { ingest: [], relay: [], 'fold-worker': [] };
  #units = { log: 0, views: 0 };
  #events = 0;

  private constructor(env: Record<string, string>, proxy: FaultProxy, workload: Workload) {
    this.#workload = workload;
    this.#env = env;
    this.#proxy = proxy;
    proxy.add((call, forward) => {
      for (const { action, units } of call.costs) {
        if (action.table.endsWith('ops')) this.#units.log += units;
        if (action.table.endsWith('views')) this.#units.views += units;
      }
      return forward(call);
    });
    const limit = limitWriteUnits(UNITS_PER_SECOND, 'stream_id');
    proxy.add((call, forward) =>
      call.costs.some(({ action }) => /(ops|views)$/.test(action.table)) ? limit(call, forward) : forward(call),
    );
  }

  /** Calls `work` once every stream has some events. */
  static async run<T>(
    workload: Workload,
    work: (table: PartitionedTable) => Promise<T>,
    settings: Record<string, string> = {},
  ): Promise<T> {
    const { dynamodb, nats, stop } = await startServices({
      dynamodb: true,
      nats: true,
      env: { ...process.env, DYNAMODB_ENDPOINT: undefined },
    });
    await using ending = new AsyncDisposableStack();
    ending.defer(stop);
    assert(dynamodb.kind !== 'absent' && nats.kind !== 'absent', 'the DynamoDB stand-in or nats-server is missing');
    const folder = mkdtempSync(path.join(tmpdir(), 'tidemark-partitions-'));
    ending.defer(() => rmSync(folder, { recursive: true }));
    const { partitions, module } = workload;
    const file = { ...workload.file, ...(partitions && { partitions }) };
    if (module !== undefined) writeFileSync(`${folder}/module.mjs`, module);
    mkdirSync(`${folder}/tables/0/tables`, { recursive: true });
    writeFileSync(`${folder}/tables/0/tables/calls.json`, JSON.stringify(file));
    const proxy = ending.adopt(await startFaultProxy(dynamodb.endpoint), (one) => one.close());
    const env = {
      ...(await makeTables(proxy.endpoint)),
      AWS_ACCESS_KEY_ID: 'bench',
      AWS_SECRET_ACCESS_KEY: 'bench',
      AWS_EC2_METADATA_DISABLED: 'true',
      RELAY_STORE: 'dynamodb',
      FOLD_OP_STORE: 'dynamodb',
      FOLD_VIEWS: 'dynamodb',
      TIDEMARK_BROKER: 'nats',
      NATS_URL: nats.endpoint,
      TIDEMARK_DATA: `${folder}/data`,
      TIDEMARK_TABLES_DIR: `${folder}/tables`,
      ...(module && { FOLD_REDUCERS: `${folder}/module.mjs` }),
      ...settings,
    };
    const table = new PartitionedTable(env, proxy, workload);
    ending.defer(
      async () => void (await Promise.all(APPS.flatMap((app) => table.#replicas[app].map((one) => one.stop())))),
    );
    await table.scale(1, 1);
    await table.measure(5 * (partitions || 1));
    await sleep(1000);
    return await work(table);
  }

  async scale(relays: number, workers: number): Promise<void> {
    const counts = { ingest: 1, relay: relays, 'fold-worker': workers };
    const grow = async (app: App): Promise<void> => {
      const envOf = (port: number) => ({ ...this.#env, [ADDRESSES[app]]: `127.0.0.1:${port}` });
      while (this.#replicas[app].length < counts[app])
        this.#replicas[app].push(await nodeServer(path.join(ROOT, 'dist/apps', app, 'main.js'), envOf));
    };
    await Promise.all(APPS.map(grow));
  }

  async measure(events: number): Promise<Turn> {
    const before = await this.#work();
    this.#units = { log: 0, views: 0 };
    const startMs = performance.now();
    const elapsedMs = (): number => performance.now() - startMs;
    const until = async (isDone: () => Promise<boolean>): Promise<number> => {
      for (; !(await isDone()); await sleep(200)) assert(elapsedMs() < RUN_MS_MAX, 'the events did not arrive');
      return (1000 * events) / elapsedMs();
    };
    for (let left = events; left > 0; left -= POST_EVENTS) await this.#post(Math.min(left, POST_EVENTS));
    const intake = `${this.#replicas.relay[0]!.endpoint}/v1/intake?wait=50`;
    const logRate = await until(async () => (await getJson<{ pending: number }>(intake)).pending === 0);
    const rate = await until(() => this.#workload.isFolded(this.#replicas['fold-worker'][0]!.endpoint, this.#events));
    const [appended, folded] = (await this.#work()).map((now, app) => now.map((one, at) => one - before[app]![at]!));
    const { log, views } = this.#units;
    return { rate, logRate, logUnits: log / events, viewUnits: views / events, appended: appended!, folded: folded! };
  }

  /** The DynamoDB calls for the read of one state. They include what the idle services send meanwhile. */
  async callsOfRead(): Promise<number> {
    this.#proxy.traffic();
    for (let n = 1; n <= READS; n++) {
      const route = `/v1/streams/0.calls/documents/account/${this.#workload.customerOf(n)}`;
      assert('fields' in (await getJson<object>(this.#replicas['fold-worker'][0]!.endpoint + route)));
    }
    return this.#countCalls() / READS;
  }

  #countCalls(): number {
    return Object.values(this.#proxy.traffic().requests).reduce((sum, one) => sum + one, 0);
  }

  /** Requests a second. */
  async idleRequests(secs: number): Promise<{ nats: number; dynamodb: number }> {
    const connection = await connect({ servers: this.#env['NATS_URL']! });
    let nats = 0;
    for (const subject of ['$JS.API.>', 'tidemark.>']) connection.subscribe(subject, { callback: () => void nats++ });
    this.#proxy.traffic();
    await sleep(1000 * secs);
    await connection.close();
    return { nats: nats / secs, dynamodb: this.#countCalls() / secs };
  }

  async #post(count: number): Promise<void> {
    const numbers = Array.from({ length: count }, () => ++this.#events);
    const events = numbers.map((n) => ({
      event_id: `e${n}`,
      customer: this.#workload.customerOf(n),
      n,
      text: 'x'.repeat(240),
    }));
    const response = await postJson(`${this.#replicas.ingest[0]!.endpoint}/v1/ingest?table=calls`, events);
    assert.equal(((await response.json()) as { succeeded: number }).succeeded, count);
  }

  #work(): Promise<number[][]> {
    const read = (app: App, name: string) => Promise.all(this.#replicas[app].map((one) => metricOf(one, name)));
    return Promise.all([
      read('relay', 'tidemark_intake_appended_total'),
      read('fold-worker', 'tidemark_fold_reduced_ops_total'),
    ]);
  }
}
