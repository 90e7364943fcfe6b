// Measures single events at a steady rate. The CPU time includes the database, and a request that waits for the total
// after every 25th event. Postgres counts its own syncs and transactions, including reads. On SQLite, `strace` counts
// the syncs in a separate turn. It slows the services, so more events share a sync than they would without it.
//
// With many tenants, costs are medians of three turns of ten seconds, which differ from them by up to about a tenth.
// Times are medians too.
//
// The largest share of Tidemark's CPU goes to accepting the event, with one request and one synced transaction.
import { strict as assert } from 'node:assert';
import { setTimeout as sleep } from 'node:timers/promises';
import { connectMeter, type MeterError } from '@tidemark/libs-client/plain';
import { Connection } from '../http/connection.ts';
import { countSyncs } from '../peers/processes.ts';
import { MeteredTidemark, type System } from './systems.ts';
import { postBody } from './turns.ts';
import { postgresCounters, sqliteLogBytes, usageOf } from './usage.ts';

/** Measured values, by the title of their row. */
export type Figures = Map<string, number>;

export interface SteadyLoad {
  /** Events a second. */
  readonly rate: number;
  /** Events flow for this long before the measurement begins. */
  readonly leadMs: number;
  readonly measuredMs: number;
}

export interface WaitingLoad {
  readonly senders: number;
  /** Of all senders together. */
  readonly events: number;
  /** Before each event. */
  readonly pauseMs: number;
}

interface Sender {
  /** Sends the next event, and resolves to its tenant when the application could go on. */
  send(): Promise<number>;
  close(): Promise<void>;
}

const CPU = 'CPU, µs';
const SYNCS = 'Syncs';
/** To wait for a total costs the fold-worker a request, so only some events of a steady rate do. */
const TIMED_EVERY = 25;
/** With more unanswered requests than this, the system does not keep up with the rate. */
const OPEN_REQUESTS_MAX = 900;

/** Posts single events to one system, and collects their times over all turns. */
export class Singles {
  readonly system: System;
  readonly #responseMs: number[] = [];
  readonly #totalMs: number[] = [];

  constructor(system: System) {
    this.system = system;
  }

  get times(): Figures {
    return new Map([
      ['To the response, ms: p50', percentile(this.#responseMs, 50)],
      ['To the total, ms: p50', percentile(this.#totalMs, 50)],
      ['To the total, ms: p95', percentile(this.#totalMs, 95)],
    ]);
  }

  /** Returns the cost of one event. Postgres reports its counters late, so both readings are taken under load. */
  async steadyTurn({ rate, leadMs, measuredMs }: SteadyLoad): Promise<Figures> {
    const { system } = this;
    return this.#whileFlowing(rate, leadMs, async () => {
      const before = await readCounters(system);
      const eventsBefore = system.events.count;
      await sleep(measuredMs);
      const after = await readCounters(system);
      const events = system.events.count - eventsBefore;
      return new Map([...after].map(([name, count]) => [name, (count - before.get(name)!) / events]));
    });
  }

  /** Counts the syncs of one event with strace. That slows the services, so do not use the times of this turn. */
  async tracedTurn({ rate, leadMs, measuredMs }: SteadyLoad): Promise<Figures> {
    const { events, servers } = this.system;
    let traced = 0;
    const trace = async (): Promise<void> => {
      const before = events.count;
      await sleep(measuredMs / 2);
      traced = events.count - before;
    };
    const syncs = await this.#whileFlowing(rate, leadMs, () => countSyncs([...servers.values()], trace));
    if (typeof syncs === 'number') return new Map([[SYNCS, syncs / traced]]);
    console.error(`The syncs are not counted, because strace failed: ${syncs}`);
    return new Map();
  }

  /** Each sender waits until its event is in the total. Returns the milliseconds that all events took. */
  async waitingTurn({ senders, events, pauseMs }: WaitingLoad): Promise<number> {
    const send = async (writer: number): Promise<void> => {
      const connection = await Connection.open(this.system.endpoint);
      for (let sent = writer; sent < events; sent += senders) {
        // Without the random part, events would keep step with the services' polls.
        if (pauseMs > 0) await sleep(pauseMs * (1 + Math.random() / 10));
        const postedAtMs = performance.now();
        const tenant = await postBody(this.system, connection, this.system.events.body(writer, 1));
        this.#responseMs.push(performance.now() - postedAtMs);
        await this.#timeTotal(tenant, postedAtMs);
      }
      connection.close();
    };
    const startMs = performance.now();
    await Promise.all(Array.from({ length: senders }, (_, writer) => send(writer)));
    return performance.now() - startMs;
  }

  async #whileFlowing<T>(rate: number, leadMs: number, measure: () => Promise<T>): Promise<T> {
    const ended = new AbortController();
    const measuring = sleep(leadMs)
      .then(measure)
      .finally(() => ended.abort());
    const [result] = await Promise.all([measuring, this.#flow(rate, performance.now() + leadMs, ended.signal)]);
    await this.system.finish();
    return result;
  }

  /** Events arrive independently of each other and of the responses (a Poisson process). */
  async #flow(rate: number, timedFromMs: number, ended: AbortSignal): Promise<void> {
    const sender = this.system instanceof MeteredTidemark ? meterSender(this.system) : postSender(this.system, rate);
    const send = async (isTimed: boolean): Promise<void> => {
      const postedAtMs = performance.now();
      const tenant = await sender.send();
      if (postedAtMs < timedFromMs) return;
      if (!(this.system instanceof MeteredTidemark)) this.#responseMs.push(performance.now() - postedAtMs);
      if (isTimed) await this.#timeTotal(tenant, postedAtMs);
    };
    const requests: Promise<unknown>[] = [];
    const failures: unknown[] = [];
    let dueMs = performance.now();
    while (!ended.aborted && failures.length === 0) {
      requests.push(send(requests.length % TIMED_EVERY === 0).catch((error: unknown) => failures.push(error)));
      dueMs -= (1000 * Math.log(1 - Math.random())) / rate;
      const waitMs = dueMs - performance.now();
      if (waitMs > 0) await sleep(waitMs);
    }
    await Promise.all(requests);
    await sender.close();
    if (failures.length > 0) throw failures[0];
  }

  /** A response does not tell the event's seq, so this waits for all that its tenant was sent before then. */
  async #timeTotal(tenant: number, postedAtMs: number): Promise<void> {
    await this.system.finish([tenant]);
    this.#totalMs.push(performance.now() - postedAtMs);
  }
}

/** Posts each event in a request of its own. */
function postSender(system: System, rate: number): Sender {
  const idle: { readonly writer: number; readonly connection: Connection }[] = [];
  let writers = 0;
  return {
    async send() {
      assert.ok(writers < OPEN_REQUESTS_MAX, `${system.name} does not keep up with ${rate} events a second`);
      // The connections take turns, so that the server closes none for being idle.
      const sender = idle.shift() ?? { writer: writers++, connection: await Connection.open(system.endpoint) };
      const tenant = await postBody(system, sender.connection, system.events.body(sender.writer, 1));
      idle.push(sender);
      return tenant;
    },
    async close() {
      for (const { connection } of idle) connection.close();
    },
  };
}

/** Records each event with one meter, which has its defaults. */
function meterSender({ endpoint, events, tenants }: System): Sender {
  const errors: MeterError[] = [];
  const meter = connectMeter({ url: endpoint, timeField: 'at', onError: (error) => errors.push(error) });
  return {
    async send() {
      meter.record(events.body(0, 1).text);
      return tenants.assign(1);
    },
    async close() {
      await meter.close();
      assert.deepEqual(errors, []);
    },
  };
}

async function readCounters({ servers }: System): Promise<Figures> {
  const database = servers.get('Postgres');
  const ingest = servers.get('ingest');
  const ofPostgres = database && (await postgresCounters(database));
  const processorUs = [...servers].map(([name, server]) => [`- ${name}`, usageOf(server).processorUs] as const);
  const counters: Figures = new Map([[CPU, processorUs.reduce((sum, [, us]) => sum + us, 0)], ...processorUs]);
  if (ofPostgres) {
    counters.set('Transactions', ofPostgres.transactions);
    counters.set(SYNCS, ofPostgres.syncs);
    counters.set('Write-ahead log, bytes', ofPostgres.walBytes);
  } else if (ingest) {
    counters.set('Log, bytes', sqliteLogBytes(ingest));
  }
  return counters;
}

function percentile(values: readonly number[], percent: number): number {
  return values.toSorted((a, b) => a - b)[Math.floor((percent * values.length) / 100)] ?? NaN;
}
