// A slow link keeps the capacity so small that a small machine can exceed it, and its own speed hardly matters.
//
// On Postgres, 200 tenants post single events, and a proxy adds 150 ms to each round trip. The test measures what one
// ingest can accept, sends three times that for 20 seconds, and then half of it. Ingest must stay ready, respond within
// 10 seconds, and keep 75 % of its rate. Two relays must empty the queues while the database is still slow. Then each
// tenant's log and total are compared with its events. The gate checks that a burst of 500 posts is not refused.
import { once } from 'node:events';
import path from 'node:path';
import { setTimeout as after } from 'node:timers/promises';
import { Worker } from 'node:worker_threads';
import { mapConcurrent } from '@tidemark/kernel';
import { TcpProxy } from '@tidemark/tools-services';
import { serverTests } from '@tidemark/tools-services/testing';
import { untilPasses } from '../testing/deployment.ts';
import { query } from '../testing/postgres-address.ts';
import { buildServices } from '../testing/service-process.ts';
import { REFUSED, Senders, compareEvents } from './senders.ts';
import { TENANTS, deployTenants } from './tenants.ts';

const ROUND_TRIP_MS = 150;

beforeAll(buildServices);

const postgresTest = serverTests('postgres');

postgresTest(
  'OPS-4: 200 tenants on a slow database get through a peak, with each event once in its log and its total',
  async ({ endpoint }) => {
    const link = new Worker(path.join(import.meta.dirname, 'slow-link.ts'), { workerData: endpoint, execArgv: [] });
    const [databaseUrl] = await once(link, 'message');
    await using site = await deployTenants(databaseUrl);
    using senders = new Senders(site, TENANTS);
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
      await link.terminate();
    }
  },
  600_000,
);

postgresTest(
  'OPS-4: ingest refuses nothing while Postgres pauses for three seconds',
  async ({ endpoint }) => {
    await query(endpoint, 'CREATE DATABASE paused');
    const link = await TcpProxy.before(new URL('/paused', endpoint).href);
    await using site = await deployTenants(link.url);
    using senders = new Senders(site, TENANTS);
    try {
      site.set({ TIDEMARK_STORE_GRACE_SECS: '60' });
      await site.start(['ingest']);
      await senders.sendAtRate(40, 2);
      link.cut();
      await Promise.all([senders.sendAtRate(40, 6), after(3000).then(() => link.heal())]);
      await untilPasses(async () => expect(senders.accepted).toBe(senders.sent.length));
      expect([...senders.failures]).toEqual([]);
    } finally {
      link.close();
    }
  },
  180_000,
);
