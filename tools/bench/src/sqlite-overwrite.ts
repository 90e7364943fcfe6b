// What it costs that the SQLite files overwrite freed space: the same work with and without it, in turns. Appends to
// the log, as its thread does them, in a file where an erasure has left free pages; and events through the queue, which
// frees pages all the time.
//   node tools/bench/src/sqlite-overwrite.ts [--quick]
import { strict as assert } from 'node:assert';
import { randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { connectEmbeddedBroker } from '@tidemark/broker/embedded';
import { connectSqliteInline } from '@tidemark/op-store/sqlite/testing';
import Database from 'better-sqlite3';
import { clock, sleeper } from './fold/world.ts';
import { median } from './measure/median.ts';
import { printJson, printTable } from './measure/report.ts';
import { freshOps } from './postgres/writers.ts';

const STREAMS = 64;
const BATCH = 500;
const QUICK_ROUNDS = 60;
const usualRounds = process.argv.includes('--quick') ? QUICK_ROUNDS : 600;
const random = { bytes: (n: number) => randomBytes(n), fraction: () => Math.random() };
const folder = mkdtempSync(path.join(tmpdir(), 'tidemark-overwrite-'));

interface Work {
  /** Moves 1000 ops or events. */
  step(): Promise<void>;
  checkAndClose(steps: number): Promise<void>;
}

// The product has no setting for it, so the connections of the yardstick are kept from hearing it.
let overwrites = true;
let ignored = 0;
const { pragma } = Database.prototype;
Database.prototype.pragma = function (this: Database.Database, text: string, options?: Database.PragmaOptions) {
  if (overwrites || !text.startsWith('secure_delete')) return pragma.call(this, text, options);
  ignored++;
  return pragma.call(this, 'secure_delete = OFF', options);
};

const figures = new Map<string, number>();
const ratios = {
  'single appends': await compare('single appends', (place) => log(place, 1)),
  'large appends': await compare('large appends', (place) => log(place, BATCH)),
  'queued events of 300 bytes': await compare('queued events of 300 bytes', (place) => queue(place, 300)),
  'queued events of 8 KB': await compare('queued events of 8 KB', (place) => queue(place, 8000), QUICK_ROUNDS),
};
rmSync(folder, { recursive: true });
const worst = Math.min(ratios['single appends'], ratios['large appends']);
printJson('sqlite-overwrite', new Map([...figures, ...Object.entries(ratios)]), worst);

/** The share of the speed that is left with overwriting. A sample has ten steps, so that it includes checkpoints. */
async function compare(name: string, open: (place: string) => Promise<Work>, rounds = usualRounds): Promise<number> {
  const sides: { name: string; work: Work; ms: number[] }[] = [];
  for (const side of ['overwriting', 'not overwriting']) {
    [overwrites, ignored] = [side === 'overwriting', 0];
    const work = await open(path.join(folder, name, side));
    await work.step();
    assert.ok(overwrites || ignored > 0, 'the store does not set secure_delete any more');
    sides.push({ name: side, work, ms: Array<number>(rounds / 10).fill(0) });
  }
  for (let round = 0; round < rounds; round++) {
    for (const { work, ms } of round % 2 === 0 ? sides : sides.toReversed()) {
      const startMs = performance.now();
      await work.step();
      ms[Math.floor(round / 10)]! += (performance.now() - startMs) / 10;
    }
  }
  for (const { work } of sides) await work.checkAndClose(rounds + 1);
  const medians = new Map(sides.map((side) => [side.name, median(side.ms)]));
  printTable(`${name}, 1000 at a time`, medians, 'not overwriting');
  for (const [side, ms] of medians) figures.set(`${name}: ${side}`, ms);
  return medians.get('not overwriting')! / medians.get('overwriting')!;
}

async function log(place: string, batch: number): Promise<Work> {
  const { opStore } = await connectSqliteInline(path.join(place, 'relay.sqlite'), clock);
  for (let pushes = 0; pushes < 20; pushes++) await opStore.append('erased', freshOps(BATCH));
  await opStore.erase('erased');
  return {
    async step() {
      for (let left = 1000 / batch; left > 0; left -= STREAMS) {
        const streams = Array.from({ length: Math.min(left, STREAMS) }, (_, n) => `s${n}`);
        await Promise.all(streams.map((stream) => opStore.append(stream, freshOps(batch))));
      }
    },
    async checkAndClose(steps) {
      let ops = 0n;
      for (const { stream, head } of await opStore.streams('erased', STREAMS)) {
        assert.equal((await opStore.describe(stream)).burned, 0n);
        ops += head;
      }
      assert.equal(ops, BigInt(1000 * steps));
      await opStore.close();
    },
  };
}

async function queue(place: string, bytes: number): Promise<Work> {
  const broker = await connectEmbeddedBroker({ folder: place, clock, sleeper, random });
  await broker.openQueue('acme', 1n << 30n);
  const consumer = await broker.consume('acme', { name: 'relay', ackWaitMs: 60_000 });
  const body = Buffer.alloc(bytes, 'e');
  let delivered = 0;
  return {
    async step() {
      await Promise.all(Array.from({ length: 1000 }, () => broker.publish({ queueName: 'acme', table: 't' }, body)));
      for (let got = await consumer.fetch(1000, 0); got.length > 0; got = await consumer.fetch(1000, 0)) {
        delivered += got.length;
        await consumer.ack(got);
      }
    },
    async checkAndClose(steps) {
      assert.equal(delivered, 1000 * steps);
      await broker.close();
    },
  };
}
