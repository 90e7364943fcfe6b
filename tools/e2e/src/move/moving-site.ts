import { spawn } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { mkdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { setTimeout } from 'node:timers/promises';
import { parseEnv } from 'node:util';
import { connectEmbeddedBroker } from '@tidemark/broker/embedded';
import { connectPostgresDeduplicator } from '@tidemark/dedupe/postgres';
import { until } from '@tidemark/kernel/testing';
import { anOp, someOps } from '@tidemark/op-store/testing';
import { systemClock, systemRandom, systemSleeper } from '@tidemark/service-kit/system';
import { encodePush } from '@tidemark/wire';
import pg from 'pg';
import { tableSettings } from '../aws/aws-templates.ts';
import { Follower } from '../fold/follower.ts';
import { overridingEnvFile } from '../testing/env-file.ts';
import { ask, post, pullAll, push } from '../testing/http.ts';
import type { ServiceName } from '../testing/launcher.ts';
import { eagerRetention, start } from '../testing/lifetime-drill.ts';
import { newDatabase, newFolder } from '../testing/lifetime-places.ts';
import { operatorCommand, type Said } from '../testing/operator-command.ts';
import { underPolicies } from '../testing/relay-dynamodb.ts';
import { withRole } from '../testing/roles.ts';
import { root } from '../testing/root.ts';
import { ServiceProcess } from '../testing/service-process.ts';

type Service = Awaited<ReturnType<typeof start>>;
export type Store = 'sqlite' | 'postgres' | 'dynamodb';

const WORLD = { clock: systemClock, sleeper: systemSleeper, random: systemRandom };
const RIDES = '0.rides';
const POLL_MS = 20;
const PACE_MS = 40;
const TABLES = {
  rides: { revision: 1, totals: { all: { by: ['city'], sum: ['n'] } } },
  // Its op ids depend on when an id first came, and its documents are not named by the id.
  stock: { entity: 'ware', retention: '1h' },
  secrets: {},
};
const STOCK = { event_id: 'delivery-1', ware: 'flour' };

/** An installation that begins on SQLite, with senders, a reader and a subscriber that outlive each move. */
export class MovingSite {
  env: NodeJS.ProcessEnv;
  readonly #services = new Map<ServiceName, Service>();
  readonly #follower = new Follower(RIDES, () => [this.url('fold-worker')], 'all');
  /** Rides and pushed ops that were acknowledged. */
  #sent = 0;
  #pushed = 0;
  #moves = 0;
  #stockOp: string | null = null;
  /** What a reader got that never began again. */
  readonly #read = new Map([RIDES, 'pushed'].map((stream) => [stream, { cursor: 0, ops: [] as object[] }]));

  private constructor(env: NodeJS.ProcessEnv) {
    this.env = env;
  }

  /** Its log is cut, and one of its tables was erased. */
  static async begin(postgres: string, dynamodb: string): Promise<MovingSite> {
    const tables = newFolder();
    mkdirSync(path.join(tables, '0/tables'), { recursive: true });
    for (const [name, rules] of Object.entries(TABLES))
      writeFileSync(path.join(tables, `0/tables/${name}.json`), JSON.stringify(rules));
    const site = new MovingSite({
      ...eagerRetention(),
      ...tableSettings(randomUUID()),
      TIDEMARK_TABLES_DIR: tables,
      FOLD_REDUCERS: path.join(root, 'docs/examples/tasks.json'),
      INGEST_DEDUPE_TIMEOUT_MS: '20000',
      DATABASE_URL: await newDatabase(postgres),
      DYNAMODB_ENDPOINT: await underPolicies(dynamodb),
    });
    await Promise.all([site.succeeds('tables'), site.#fill()]);
    return site;
  }

  /** The fold-worker comes last, because it would hold the first cut back for many seconds. */
  async #fill(): Promise<void> {
    await this.start(['relay', 'ingest']);
    const relay = this.url('relay');
    await ask(`${relay}/streams/pushed/register`, '{"prefix":"ab","replica_uuid":"first"}');
    for (const event_id of ['again', 'gone']) await this.#post('secrets', { event_id });
    this.#stockOp = (await this.#post('stock', STOCK)).op;
    await this.#renameTask();
    await this.underLoad(async () => {
      const isCut = async (): Promise<boolean> => {
        const { streams } = await ask<{ streams: { stream: string; floor: number }[] }>(`${relay}/v1/log/readers`);
        return streams.filter(({ stream, floor }) => this.#read.has(stream) && floor > 0).length === this.#read.size;
      };
      await until(() => isCut(), POLL_MS);
    });
    await this.start(['fold-worker']);
    expect((await fetch(`${relay}/v1/streams/0.secrets`, { method: 'DELETE' })).status).toBe(200);
    expect((await this.#post('secrets', { event_id: 'again' })).answer).toEqual({ ok: true });
    await this.#follower.until(BigInt(this.#sent));
  }

  url(name: ServiceName): string {
    return this.#services.get(name)!.url;
  }

  async start(names: readonly ServiceName[] = ['relay', 'ingest', 'fold-worker']): Promise<void> {
    await Promise.all(names.map(async (name) => this.#services.set(name, await start(name, this.env))));
  }

  /** The relay goes first, so that acknowledged events are left in the queue. */
  async stop(): Promise<void> {
    const stop = (name: ServiceName) => this.#services.get(name)!.service.stop();
    await Promise.all([stop('relay'), stop('fold-worker')]);
    for (let more = 0; more < 3; more++) await this.#sendRide();
    await stop('ingest');
  }

  /** What a service with these settings says instead of starting. */
  async refusalOf(changes: NodeJS.ProcessEnv, name: ServiceName = 'relay'): Promise<string> {
    const service = new ServiceProcess(name, { ...this.env, ...changes });
    await service.listening().catch(() => {});
    await service.destroy();
    const { code, stdout, stderr } = await service.exited;
    expect(code).toBe(1);
    return stdout + stderr;
  }

  tidemark(...args: string[]): Promise<Said> {
    return operatorCommand('tidemark', { ...process.env, ...this.env })(...args);
  }

  async succeeds(...args: string[]): Promise<string> {
    const said = await this.tidemark(...args);
    if (said.code !== 0) throw new Error(`tidemark ${args.join(' ')}: ${JSON.stringify(said)}`);
    return said.stdout;
  }

  /** Senders send and the reader reads until the work has ended, and once more. */
  async underLoad(work: () => Promise<unknown>): Promise<void> {
    const state = { isOver: false };
    const turn = async (): Promise<void> => {
      const ops = someOps(5, `batch-${this.#pushed++}-`);
      await Promise.all([this.#sendRide(), ask(`${this.url('relay')}/streams/pushed/ops`, encodePush(ops))]);
      await this.#readOn();
    };
    const load = async (): Promise<void> => {
      while (!state.isOver) await Promise.all([turn(), setTimeout(PACE_MS)]);
      await turn();
    };
    await Promise.all([work().finally(() => (state.isOver = true)), load()]);
  }

  async #readOn(): Promise<void> {
    for (const [stream, read] of this.#read) {
      const { ops, cursor } = await pullAll(this.url('relay'), stream, read.cursor);
      read.ops.push(...ops);
      read.cursor = cursor;
    }
  }

  async #sendRide(): Promise<void> {
    expect((await this.#post('rides', rideOf(this.#sent++))).answer).toEqual({ ok: true });
  }

  async #post(table: string, record: object): Promise<{ answer: unknown; op: string | null }> {
    const response = await post(`${this.url('ingest')}/v1/ingest?table=${table}`, JSON.stringify(record));
    return { answer: await response.json(), op: response.headers.get('Tidemark-Op') };
  }

  /** Leaves a message in the embedded queue that can never become an op. */
  async queueNoEvent(): Promise<void> {
    const broker = await connectEmbeddedBroker({ folder: path.join(this.env.TIDEMARK_DATA!, 'queue'), ...WORLD });
    await broker.publish({ queueName: '0', table: 'rides' }, Buffer.from('no event')).finally(() => broker.close());
  }

  /** Of its field `created` the first write wins, and of `title` the last. */
  async #renameTask(): Promise<void> {
    const nth = this.#moves + 1;
    const target = { domain: 'task', targetKind: 'item', targetId: 't1', field: 'title', opType: 'set' };
    const op = anOp({
      ...target,
      opId: `rename-${nth}`,
      lamport: BigInt(nth),
      value: `title ${nth}`,
      wallClock: dayOf(nth),
    });
    await push(this.url('relay'), 'tasks', [op]);
  }

  /** Kills `--finish` when the old log is sealed, and the ids are on their way to or from Postgres. */
  async killFinish(to: Store): Promise<void> {
    const url = this.env.DATABASE_URL!;
    await (await connectPostgresDeduplicator({ url, ...WORLD, warn() {} })).close();
    const [locker, watcher] = [new pg.Client(url), new pg.Client(url)];
    await Promise.all([locker.connect(), watcher.connect()]);
    await locker.query('BEGIN; LOCK dedupe_ids');
    const args = [path.join(root, 'tools/launcher/tidemark.mjs'), 'log', 'move', to, '--finish'];
    const env = overridingEnvFile({ ...process.env, ...withRole(this.env, 'tidemark', 'log', 'move') }, root);
    const command = spawn(process.execPath, args, { env, stdio: ['ignore', 'ignore', 'inherit'] });
    const ended = once(command, 'exit');
    const waits = `SELECT FROM pg_stat_activity WHERE datname = current_database() AND wait_event_type = 'Lock' AND query LIKE '%unnest%'`;
    await until(async () => command.exitCode !== null || (await watcher.query(waits)).rowCount !== 0, POLL_MS);
    command.kill('SIGKILL');
    const [, signal] = await ended;
    await watcher.query(waits.replace('SELECT', 'SELECT pg_terminate_backend(pid)'));
    await Promise.all([locker.end(), watcher.end()]);
    expect(signal).toBe('SIGKILL');
  }

  /** Starts the services with the settings that the command prints, and returns those. */
  async finish(to: Store): Promise<object> {
    const said = await this.succeeds('log', 'move', to, '--finish');
    const settings = { ...parseEnv(said.split('Start all services with:')[1]!) };
    this.env = { ...this.env, ...settings };
    this.#moves++;
    await this.start();
    return settings;
  }

  /** Copies under load, kills the first `--finish`, and checks the result of the second. Returns the new settings. */
  async moveUnderLoad(to: Store): Promise<object> {
    await this.underLoad(() => this.succeeds('log', 'move', to));
    await this.stop();
    await this.killFinish(to);
    const settings = await this.finish(to);
    await this.expectNothingLost();
    return settings;
  }

  async expectNothingLost(): Promise<void> {
    await this.#expectRepeatsKnown();
    await this.#renameTask();
    await this.underLoad(async () => {});
    const [relay, fold] = [this.url('relay'), this.url('fold-worker')];
    expect(await ask(`${relay}/v1/intake?wait=50`)).toEqual({ pending: 0 });
    await this.#readOn();
    for (const [stream, { ops, cursor }] of this.#read) {
      expect(await pullAll(relay, stream)).toEqual({ ops, cursor });
      expect(cursor).toBe(ops.length);
    }
    const rides = (await pullAll(relay, RIDES)).ops.map(({ value }) => JSON.parse(value));
    expect(rides).toEqual(range(this.#sent).map(rideOf));
    const pushed = range(this.#pushed).flatMap((nth) => someOps(5, `batch-${nth}-`).map(({ opId }) => opId));
    expect((await pullAll(relay, 'pushed')).ops.map(({ op_id }) => op_id)).toEqual(pushed);

    const { resets } = this.#follower;
    const [total] = (await this.#follower.until(BigInt(this.#sent))).values();
    expect(JSON.parse(total!)).toMatchObject({ count: this.#sent, sum: { n: (this.#sent * (this.#sent - 1)) / 2 } });
    expect(this.#follower.resets).toBeGreaterThan(resets);
    const nth = this.#moves + 1;
    expect(await ask(`${fold}/v1/streams/tasks/documents/item/t1?min_seq=${nth}&wait=50`)).toMatchObject({
      fields: { title: `title ${nth}`, created: dayOf(1), updated: dayOf(nth) },
    });
  }

  async #expectRepeatsKnown(): Promise<void> {
    const relay = this.url('relay');
    const withIds = range(this.#sent).filter(hasId).map(rideOf);
    const posted = await ask(`${this.url('ingest')}/v1/ingest?table=rides`, JSON.stringify(withIds));
    expect(posted).toMatchObject({ duplicates: withIds.length });
    expect(await this.#post('stock', STOCK)).toEqual({ answer: { duplicate: true }, op: this.#stockOp });
    const other = await ask(
      `${this.url('ingest')}/v1/ingest?table=stock&details=1`,
      JSON.stringify({ ...STOCK, ware: 'salt' }),
    );
    expect(other).toMatchObject({ content: 'different' });
    expect((await this.#post('secrets', { event_id: 'again' })).answer).toEqual({ duplicate: true });
    if (this.#moves === 1) expect((await this.#post('secrets', { event_id: 'gone' })).answer).toEqual({ ok: true });
    expect(
      (await post(`${relay}/streams/pushed/ops`, encodePush(someOps(5, 'batch-0-')))).headers.get('Tidemark-Seq'),
    ).toBe('5');
    const claim = `{"prefix":"ab","replica_uuid":"later-${this.#moves}"}`;
    expect(await ask(`${relay}/streams/pushed/register`, claim)).toMatchObject({ outcome: 'reassigned' });
  }
}

const range = (length: number): number[] => [...Array(length).keys()];
const dayOf = (nth: number): string => `2026-01-0${nth}T00:00:00Z`;

/** The op id of a record without an id comes from its queue. */
const hasId = (n: number): boolean => n % 2 === 0;
const rideOf = (n: number): object => ({ n, city: 'Oslo', ...(hasId(n) && { event_id: `ride-${n}` }) });
