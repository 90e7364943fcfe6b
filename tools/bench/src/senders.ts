// Batches of 256 CloudEvents and of 256 Segment events on /v1/in, against the same records on /v1/ingest: one ingest
// service on the embedded stores, over HTTP.
//   node tools/bench/src/senders.ts [--quick]
import { strict as assert } from 'node:assert';
import { randomBytes, randomUUID } from 'node:crypto';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { connectEmbeddedBroker } from '@tidemark/broker/embedded';
import { decodeEvent } from '@tidemark/wire';
import { clock, sleeper } from './fold/world.ts';
import { Connection } from './http/connection.ts';
import { IdleProcess } from './idle/idle-process.ts';
import { median } from './measure/median.ts';
import { printJson, printTable } from './measure/report.ts';

const RECORDS = 256;
const WARM_UP_ROUNDS = 10;
const rounds = process.argv.includes('--quick') ? 40 : 400;
const root = path.resolve(import.meta.dirname, '../../..');

interface Format {
  readonly type: string;
  record(id: string): object;
  envelope(array: string): string;
}

const time = '2026-01-02T03:04:05.678Z';
const FORMATS: Readonly<Record<string, Format>> = {
  cloudevents: {
    type: 'application/cloudevents-batch+json',
    record: (id) => ({
      specversion: '1.0',
      source: 'api',
      id,
      type: 'usage',
      subject: 'acme',
      time,
      data: { tokens: 1200 },
    }),
    envelope: (array) => array,
  },
  segment: {
    type: 'application/json',
    record: (messageId) => ({
      type: 'track',
      event: 'Order Completed',
      userId: 'u1',
      properties: { total: 12.5 },
      context: { library: { name: '@segment/analytics-node', version: '3.1.0' } },
      timestamp: time,
      messageId,
    }),
    envelope: (array) => `{"batch":${array},"writeKey":"key","sentAt":"${time}"}`,
  },
};

const folder = mkdtempSync(path.join(tmpdir(), 'tidemark-bench-'));
const tables = path.join(folder, 'tables');
mkdirSync(path.join(tables, '0/tables'), { recursive: true });
for (const format of Object.keys(FORMATS))
  writeFileSync(path.join(tables, `0/tables/${format}.json`), JSON.stringify({ sender: { format } }));
const { bundle } = await import(path.join(root, 'tools/launcher/bundle.mjs'));
await bundle('apps/ingest');
const settings = { TIDEMARK_DATA: folder, TIDEMARK_TABLES_DIR: tables };
const service = await IdleProcess.start(path.join(root, 'dist/apps/ingest/main.js'), settings);
const connection = await Connection.open(service.url);

const sent: string[] = [];
const times = new Map<string, number[]>();
for (let round = -WARM_UP_ROUNDS; round < rounds; round++) {
  for (const [name, format] of Object.entries(FORMATS)) {
    // Each route goes first in every second round.
    for (const route of round % 2 === 0 ? ['/v1/ingest', '/v1/in'] : ['/v1/in', '/v1/ingest']) {
      const ms = await sendBatch(name, format, route);
      if (round >= 0) times.set(`${name} on ${route}`, [...(times.get(`${name} on ${route}`) ?? []), ms]);
    }
  }
}
connection.close();
await service.stop();
console.log(`${await verify()} events once and in order`);
rmSync(folder, { recursive: true });

const medians = new Map([...times].map(([name, all]) => [name, median(all)]));
const ratios = Object.keys(FORMATS).map((name) => {
  const own = new Map([...medians].filter(([way]) => way.startsWith(name)));
  printTable(`a batch of ${RECORDS} records of ${name}`, own, `${name} on /v1/ingest`);
  return own.get(`${name} on /v1/ingest`)! / own.get(`${name} on /v1/in`)!;
});
printJson('senders', medians, Math.min(...ratios));

/** Returns the milliseconds until the response. */
async function sendBatch(name: string, { type, record, envelope }: Format, route: string): Promise<number> {
  const records = Array.from({ length: RECORDS }, () => JSON.stringify(record(randomUUID())));
  sent.push(...records);
  const array = `[${records.join(',')}]`;
  const startMs = performance.now();
  const answer = await (route === '/v1/in'
    ? connection.post(`/v1/in/0/${name}`, envelope(array), type)
    : connection.post(`/v1/ingest?table=${name}`, array));
  const ms = performance.now() - startMs;
  assert.equal((JSON.parse(answer.body.toString()) as { succeeded: number }).succeeded, RECORDS);
  return ms;
}

async function verify(): Promise<number> {
  const random = { bytes: (n: number) => randomBytes(n), fraction: () => Math.random() };
  const broker = await connectEmbeddedBroker({ folder: path.join(folder, 'queue'), clock, sleeper, random });
  const consumer = await broker.consume('0', { name: 'verify', ackWaitMs: 60_000 });
  let count = 0;
  for (let some = await consumer.fetch(1000, 0); some.length > 0; some = await consumer.fetch(1000, 0)) {
    for (const { body } of some) assert.equal(decodeEvent(body).data, sent[count++]);
    await consumer.ack(some);
  }
  await broker.close();
  assert.equal(count, sent.length);
  return count;
}
