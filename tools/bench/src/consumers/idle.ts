import { strict as assert } from 'node:assert';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { figure } from '../measure/report.ts';
import { Receiver } from './receiver.ts';
import { type Finding, inTurns, type Part, settingsOf, type Site, STORES, withSite } from './site.ts';
import { Writer } from './speeds.ts';

/** Half of them consumers, half webhooks, each on a stream of its own. */
const IDLE = 1000;
/** Webhooks look at their rows, and gauges are updated, once in this time. */
const CYCLE_MS = 10_000;

/**
 * Appends to a relay whose log has idle consumers and webhooks, beside appends to one that has none. Both are scraped.
 */
export const idleConsumers: Part = async (quick) => {
  const findings: Finding[] = [];
  for (const store of STORES) {
    const { ratio, workMs, yardstickMs } = await withIdle(await settingsOf(store), async (crowded) =>
      withSite(await settingsOf(store), [], async (empty) => {
        const turnOf = async (site: Site) => {
          const writer = new Writer(site.relay.url, 'busy', false);
          // The other relay has had as many requests, and compiled its code.
          await writer.push(quick ? 500 : 3000, 1);
          return { writer, turn: () => scrape(site).then(() => writer.push(quick ? 300 : 2000, 1)) };
        };
        const [a, b] = [await turnOf(crowded), await turnOf(empty)];
        const compared = await inTurns(quick ? 5 : 15, a.turn, b.turn);
        for (const { writer } of [a, b]) await writer.verify();
        return compared;
      }),
    );
    const what = `${store}: time of an append beside ${IDLE} idle consumers and webhooks, against none`;
    findings.push({
      what,
      value: ratio,
      from: `${figure(workMs)} and ${figure(yardstickMs)} ms`,
    });
  }
  return [...findings, await idleStatements(quick ? 1 : 2)];
};

const scrape = async ({ relay }: Site): Promise<string> => (await fetch(`${relay.url}/metrics`)).text();

/** No worker waits for the consumers: a waiting worker is a long poll, and renews its lease. */
async function withIdle<T>(settings: NodeJS.ProcessEnv, work: (site: Site) => Promise<T>): Promise<T> {
  const receiver = await Receiver.start();
  const streams = Array.from({ length: IDLE / 2 }, (_, nth) => nth);
  const webhooks = streams.map((nth) => ({ name: 'idle', stream: `w${nth}`, url: `${receiver.url}/hang` }));
  return withSite(settings, webhooks, async (site) => {
    for (const nth of streams) await site.ask('PUT', `c${nth}`, 'idle', '', { from: 0 });
    for (const { stream, name } of webhooks) await site.until(stream, name, ({ holder }) => holder !== null);
    const result = await work(site);
    assert.equal(receiver.hanging, 0, 'an idle webhook has sent something');
    return result;
  }).finally(() => receiver.close());
}

/** Counts on Postgres, where a proxy sees each statement end. It includes those that an idle relay makes anyway. */
async function idleStatements(cycles: number): Promise<Finding> {
  const settings = await settingsOf('Postgres');
  const counter = await countStatements(new URL(settings['DATABASE_URL']!));
  const statements = await withIdle({ ...settings, DATABASE_URL: counter.url }, async (site) => {
    const before = counter.count();
    assert.ok(before > IDLE, 'the proxy does not see the statements');
    for (let secs = 0; secs < (cycles * CYCLE_MS) / 1000; secs++) await Promise.all([scrape(site), sleep(1000)]);
    assert.match(await scrape(site), new RegExp(`^tidemark_consumers\\{kind="webhook".* ${IDLE / 2}$`, 'm'));
    return (counter.count() - before) / cycles;
  }).finally(counter.close);
  const what = `Postgres: statements in ${CYCLE_MS / 1000} s for each of ${IDLE} idle consumers and webhooks`;
  return { what, value: statements / IDLE, from: `${figure(statements)} of the whole relay` };
}

const COMMAND_COMPLETE = 'C'.charCodeAt(0);

/** A message of the server is its type in one byte, and its length in four. */
async function countStatements(database: URL) {
  let count = 0;
  const server = createServer((client) => {
    const upstream = connect(Number(database.port), database.hostname);
    let rest = Buffer.alloc(0);
    upstream.on('data', (chunk: Buffer) => {
      rest = Buffer.concat([rest, chunk]);
      for (; rest.length >= 5 && rest.length > rest.readUInt32BE(1); rest = rest.subarray(1 + rest.readUInt32BE(1)))
        if (rest[0] === COMMAND_COMPLETE) count++;
    });
    client.pipe(upstream).pipe(client);
    client.on('error', () => upstream.destroy());
    upstream.on('error', () => client.destroy());
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const url = new URL(database);
  url.port = String((server.address() as AddressInfo).port);
  url.searchParams.set('sslmode', 'disable');
  return { url: url.href, count: () => count, close: () => void server.close() };
}
