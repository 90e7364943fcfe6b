/** A slow link keeps the capacity so small that a small machine can exceed it, and its own speed hardly matters. */
import { once } from 'node:events';
import { Agent, type IncomingMessage, request } from 'node:http';
import path from 'node:path';
import { text } from 'node:stream/consumers';
import { setTimeout as after } from 'node:timers/promises';
import { Worker } from 'node:worker_threads';
import { backoffMs, mapConcurrent } from '@tidemark/kernel';
import { SeededRandom } from '@tidemark/kernel/testing';
import { serverTests } from '@tidemark/tools-services/testing';
import { type Deployment, untilPasses } from '../testing/deployment.ts';
import { query } from '../testing/postgres-address.ts';
import { buildServices } from '../testing/service-process.ts';
import { TENANTS, deployTenants, eventOf } from './tenants.ts';

const ROUND_TRIP_MS = 150;
const SENDER_TIMEOUT_MS = 10_000;
const PHASE_SECS = 20;
const REFUSED = '503 {"error":"too many requests are waiting for the database"}, retry after 1';

beforeAll(buildServices, 60_000);

serverTests('postgres')(
  'OPS-4: 200 tenants on a slow database get through a peak, with each event once in its log and its total',
  async ({ endpoint }) => {
    const link = new Worker(path.join(import.meta.dirname, 'slow-link.ts'), { workerData: endpoint, execArgv: [] });
    const [databaseUrl] = await once(link, 'message');
    await using site = await deployTenants(databaseUrl);
    const senders = new Senders(site);
    try {
      await site.start();
      await Promise.all([site.addReplica('relay'), site.addReplica('fold-worker')]);
      await mapConcurrent(TENANTS, 8, () => senders.send());
      await compareEvents(site, senders);

      link.postMessage(ROUND_TRIP_MS);
      const capacity = await senders.measureCapacity();
      const atPeak = await senders.sendAtRate(3 * capacity);
      const afterPeak = await senders.sendAtRate(capacity / 2);
      process.stderr.write(`accepted events a second: ${JSON.stringify({ capacity, atPeak, afterPeak })}\n`);
      expect([...senders.failures]).toEqual([REFUSED]);
      expect(Math.min(atPeak, afterPeak)).toBeGreaterThan(0.75 * capacity);

      // The retries end and the queues empty although the database stays slow.
      await untilPasses(async () => expect(senders.accepted).toBe(senders.sent.length));
      await untilPasses(async () => {
        const { rows } = await query(endpoint, 'SELECT count(*)::integer AS ops FROM stream_ops');
        expect(rows).toEqual([{ ops: senders.sent.length }]);
      });
      expect([...senders.failures]).toEqual([REFUSED]);
      link.postMessage(0);
      await compareEvents(site, senders);
    } finally {
      senders.stop();
      await link.terminate();
    }
  },
  600_000,
);

async function compareEvents(site: Deployment, { sent }: Senders): Promise<void> {
  for (const tenant of TENANTS) {
    const amounts = sent.filter((event) => event.tenant === tenant).map(({ amount }) => amount);
    const total = { count: amounts.length, sum: { amount: amounts.reduce((sum, amount) => sum + amount) } };
    await untilPasses(async () => {
      const usage = await site.get('fold-worker', `/v1/streams/${tenant}.calls/totals/usage`);
      expect(usage).toMatchObject({ rows: [total] });
    });
    const { ops } = await site.get<{ ops: { value: string }[] }>('relay', `/streams/${tenant}.calls/ops`);
    expect(ops.map(({ value }) => value).sort()).toEqual(amounts.map(eventOf).sort());
  }
}

/** Post single events for the tenants in turn. They time out, back off with jitter, and obey Retry-After. */
class Senders {
  readonly sent: { readonly tenant: string; readonly amount: number }[] = [];
  /** Each kind of failed post or readiness probe. */
  readonly failures = new Set<string>();
  accepted = 0;
  readonly #site: Deployment;
  readonly #random = new SeededRandom(1);
  readonly #agent = new Agent({ keepAlive: true });
  #isStopped = false;

  constructor(site: Deployment) {
    this.#site = site;
  }

  /** Resolves when one new event is accepted. */
  async send(): Promise<void> {
    const amount = this.sent.length + 1;
    const tenant = TENANTS[amount % TENANTS.length]!;
    this.sent.push({ tenant, amount });
    const headers = { 'content-type': 'application/json', 'x-tenant-id': tenant };
    for (let attempt = 0; !this.#isStopped; attempt++) {
      const retryAfterMs = await this.#request('POST', '/v1/ingest?table=calls', headers, eventOf(amount));
      if (retryAfterMs === null) return void this.accepted++;
      await after(retryAfterMs + backoffMs(attempt, { baseMs: 1000, ceilingMs: 8000 }, this.#random));
    }
  }

  /** Twelve senders keep the four connections of ingest busy, without overloading them. */
  measureCapacity(): Promise<number> {
    return this.#measureRate(async (endMs) => {
      const sendInTurn = async () => {
        while (performance.now() < endMs) await this.send();
      };
      await Promise.all(Array.from({ length: 12 }, sendInTurn));
    });
  }

  /** Starts so many events a second, whether or not the earlier ones were accepted. */
  sendAtRate(rate: number): Promise<number> {
    return this.#measureRate(async (endMs) => {
      for (let dueMs = performance.now(); dueMs < endMs; dueMs += 1000 / rate) {
        await after(Math.max(0, dueMs - performance.now()));
        void this.send();
      }
    });
  }

  stop(): void {
    this.#isStopped = true;
    this.#agent.destroy();
  }

  /** Returns the accepted events a second during one phase. Meanwhile it probes as often as the chart does. */
  async #measureRate(phase: (endMs: number) => Promise<void>): Promise<number> {
    const before = this.accepted;
    const startMs = performance.now();
    const probes = setInterval(() => void this.#request('GET', '/readyz'), 2000);
    await phase(startMs + 1000 * PHASE_SECS).finally(() => clearInterval(probes));
    return (1000 * (this.accepted - before)) / (performance.now() - startMs);
  }

  /** Returns null after a success, and otherwise how long ingest asks the sender to wait. */
  async #request(method: string, route: string, headers = {}, event?: string): Promise<number | null> {
    try {
      const signal = AbortSignal.timeout(SENDER_TIMEOUT_MS);
      const url = `http://${this.#site.env.INGEST_ADDR}${route}`;
      const response = await new Promise<IncomingMessage>((resolve, reject) => {
        request(url, { method, headers, signal, agent: this.#agent }, resolve).on('error', reject).end(event);
      });
      const body = await text(response);
      if (response.statusCode === 200) return null;
      const seconds = Number(response.headers['retry-after'] ?? 0);
      this.failures.add(`${response.statusCode} ${body}, retry after ${seconds}`);
      return 1000 * seconds;
    } catch (thrown) {
      this.failures.add(String(thrown));
      return 0;
    }
  }
}
