// Whether retention keeps up with ingest at full rate on SQLite. 4 writers post batches of 1,000 events with random ids
// without a pause, and a rule keeps 10,000. No fold-worker runs, so events arrive faster than on the whole path. Rates
// are taken from the end of the first fifth until the last event is in the log.
//   npm run bench -- sqlite-retention [--quick | --million]
import { strict as assert } from 'node:assert';
import { writeFileSync } from 'node:fs';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Server } from '@tidemark/tools-services';
import Database from 'better-sqlite3';
import { figure, machineLine, printJson, printMarkdown } from './measure/report.ts';
import { getJson, nodeServer } from './peers/processes.ts';
import { Events } from './whole-path/events.ts';
import { STREAM, type System, thisBuild } from './whole-path/systems.ts';
import { Tenants } from './whole-path/tenants.ts';
import { bodiesOf, post } from './whole-path/turns.ts';

type Rule = 'none' | 'delete' | 'archive';

const EVENTS = process.argv.includes('--quick') ? 50_000 : process.argv.includes('--million') ? 1_000_000 : 400_000;
const KEPT = 10_000;
/** A rule leaves up to two segments more. */
const LEFT_MAX = KEPT + 20_000;

console.log(machineLine());
const build = await thisBuild();
const results = [await measure('none'), await measure('delete'), await measure('archive')];
printMarkdown(
  ['Rule', 'Appended a second', 'Against no rule', 'Cut / appended', 'Most ops in the database'],
  results.map(({ rule, rate, share, most }) => [
    rule,
    figure(rate),
    figure(rate / results[0]!.rate),
    figure(share),
    figure(most),
  ]),
);
printJson('sqlite-retention', new Map(results.map(({ rule, rate }) => [rule, rate])), results[2]!.share);

async function measure(rule: Rule) {
  const ingest = await start('ingest', { INGEST_QUEUE_BYTES: String(2 ** 30) });
  let relay: Server | undefined;
  try {
    relay = await startRelay(ingest.folder, rule);
    const system = {
      name: rule,
      endpoint: ingest.endpoint,
      events: new Events('random'),
      tenants: new Tenants(1),
    } as System;
    const bodies = bodiesOf(system, { writers: 4, batch: 1000 }, EVENTS);
    const [samples] = await Promise.all([watch(relay, rule, ({ head }) => head >= EVENTS), post(system, bodies)]);
    if (rule !== 'none') await watch(relay, rule, ({ floor }) => floor >= EVENTS - LEFT_MAX);
    if (rule !== 'delete') await system.events.verify(rule, system.events.inOrder(valuesAbove(relay, 0)));
    else await verifyRest(relay, system.events, new Set(bodies.flat().flatMap(({ text }) => text.split('\n'))));
    const [first, last] = [samples.find(({ head }) => head >= EVENTS / 5)!, samples.at(-1)!];
    return {
      rule,
      rate: (1000 * (last.head - first.head)) / (last.atMs - first.atMs),
      share: (last.floor - first.floor) / (last.head - first.head),
      most: Math.max(...samples.map(({ head, floor }) => head - floor)),
    };
  } finally {
    await relay?.stop();
    await ingest.stop();
  }
}

function start(app: string, env: Record<string, string>): Promise<Server> {
  const entry = path.join(build.folder, 'dist/apps', app, 'main.js');
  return nodeServer(entry, (port) => ({ ...env, [`${app.toUpperCase()}_ADDR`]: `127.0.0.1:${port}` }));
}

async function startRelay(folder: string, rule: Rule): Promise<Server> {
  const [TIDEMARK_DATA, RELAY_RETENTION_FILE] = [path.join(folder, 'data'), path.join(folder, 'retention.json')];
  if (rule === 'none') return start('relay', { TIDEMARK_DATA });
  writeFileSync(RELAY_RETENTION_FILE, JSON.stringify({ rules: [{ streams: ['*'], ops: KEPT, then: rule }] }));
  const archive = rule === 'archive' && { TIDEMARK_ARCHIVE: `file://${folder}/archive` };
  const relay = await start('relay', { TIDEMARK_DATA, RELAY_RETENTION_FILE, RELAY_RETENTION_SECS: '1', ...archive });
  // A new log deletes nothing in its first minute.
  const age = `UPDATE log_lifetime SET version = version + 1, state = json_set(state, '$.firstRunMs', 1)`;
  new Database(path.join(TIDEMARK_DATA, 'relay.sqlite')).exec(age).close();
  return relay;
}

interface Sample {
  readonly head: number;
  readonly floor: number;
  readonly atMs: number;
}

async function watch({ endpoint }: Server, rule: Rule, isDone: (sample: Sample) => boolean): Promise<Sample[]> {
  const url = `${endpoint}/v1/${rule === 'none' ? 'streams' : 'log/readers'}`;
  for (const samples: Sample[] = []; samples.length < 6000; await sleep(100)) {
    const { streams } = await getJson<{ streams: Partial<Sample>[] }>(url);
    samples.push({ head: 0, floor: 0, ...streams[0], atMs: performance.now() });
    if (isDone(samples.at(-1)!)) return samples;
  }
  throw new Error(`${rule}: the relay did not finish within 10 minutes`);
}

/** The kept ops are events that were sent, each once and in order, and the deleted ones are refused. */
async function verifyRest(relay: Server, events: Events, sent: Set<string>): Promise<void> {
  assert.equal((await fetch(`${relay.endpoint}/streams/${STREAM}/ops`)).status, 410);
  for await (const page of events.inOrder(valuesAbove(relay, EVENTS - KEPT)))
    for (const value of page) assert.ok(sent.delete(value), `not sent, or stored twice: ${value}`);
  assert.equal(sent.size, EVENTS - KEPT);
}

async function* valuesAbove({ endpoint }: Server, after: number): AsyncIterable<string[]> {
  for (let since = after; ;) {
    const url = `${endpoint}/streams/${STREAM}/ops?since=${since}&limit=2000`;
    const { ops, next } = await getJson<{ ops: { value: string }[]; next: number }>(url);
    if (next === since) return;
    yield ops.map(({ value }) => value);
    since = next;
  }
}
