/** A slow link keeps the capacity so small that a small machine can exceed it, and its own speed hardly matters. */
import { setTimeout as after } from 'node:timers/promises';
import { backoffMs, mapConcurrent } from '@tidemark/kernel';
import { SeededRandom } from '@tidemark/kernel/testing';
import { TcpProxy } from '@tidemark/tools-services';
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
    const link = await TcpProxy.before(endpoint);
    await using site = await deployTenants(link.url);
    const senders = new Senders(site);
    try {
      await site.start();
      await Promise.all([site.addReplica('relay'), site.addReplica('fold-worker')]);
      await mapConcurrent(TENANTS, 8, () => senders.send());
      await compareEvents(site, senders);

      link.delayMs = ROUND_TRIP_MS;
      const capacity = await senders.measureCapacity();
      const atPeak = await senders.sendAtRate(3 * capacity);
      const afterPeak = await senders.sendAtRate(capacity / 2);
      console.log('accepted events a second:', { capacity, atPeak, afterPeak });
      expect([...senders.failures]).toEqual([REFUSED]);
      expect(Math.min(atPeak, afterPeak)).toBeGreaterThan(0.75 * capacity);

      // The retries end and the queues empty although the database stays slow.
      await untilPasses(async () => expect(senders.accepted).toBe(senders.sent.length));
      await untilPasses(async () => {
        const { rows } = await query(endpoint, 'SELECT count(*)::integer AS ops FROM stream_ops');
        expect(rows).toEqual([{ ops: senders.sent.length }]);
      });
      expect([...senders.failures]).toEqual([REFUSED]);
      link.delayMs = 0;
      await compareEvents(site, senders);
    } finally {
      senders.stop();
      link.close();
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
  #isStopped = false;

  constructor(site: Deployment) {
    this.#site = site;
  }

  /** Resolves when one new event is accepted. */
  async send(): Promise<void> {
    const amount = this.sent.length + 1;
    const tenant = TENANTS[amount % TENANTS.length]!;
    this.sent.push({ tenant, amount });
    for (let attempt = 0; !this.#isStopped; attempt++) {
      const retryAfterMs = await this.#request('/v1/ingest?table=calls', {
        method: 'POST',
        body: eventOf(amount),
        headers: { 'content-type': 'application/json', 'x-tenant-id': tenant },
      });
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
  }

  /** Returns the accepted events a second during one phase. Meanwhile it probes as often as the chart does. */
  async #measureRate(phase: (endMs: number) => Promise<void>): Promise<number> {
    const before = this.accepted;
    const startMs = performance.now();
    const probes = setInterval(() => void this.#request('/readyz'), 2000);
    await phase(startMs + 1000 * PHASE_SECS).finally(() => clearInterval(probes));
    return (1000 * (this.accepted - before)) / (performance.now() - startMs);
  }

  /** Returns null after a success, and otherwise how long ingest asks the sender to wait. */
  async #request(route: string, init: RequestInit = {}): Promise<number | null> {
    try {
      const signal = AbortSignal.timeout(SENDER_TIMEOUT_MS);
      const response = await fetch(`http://${this.#site.env.INGEST_ADDR}${route}`, { ...init, signal });
      const body = await response.text();
      if (response.ok) return null;
      const seconds = Number(response.headers.get('retry-after'));
      this.failures.add(`${response.status} ${body}, retry after ${seconds}`);
      return 1000 * seconds;
    } catch (thrown) {
      this.failures.add(String(thrown));
      return 0;
    }
  }
}
