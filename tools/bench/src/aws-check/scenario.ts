import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { root } from '@tidemark/tools-e2e/deployment';
import { callsOf, cancel, every, type FaultProxy, throttle } from '@tidemark/tools-services';
import type { Op } from '@tidemark/wire';
import type { Account } from './account.ts';
import { TrafficLedger } from './ledger.ts';
import type { Report } from './report.ts';
import type { Stack } from './stack.ts';
import { CONTENDED, EVENTS, LOAD, Traffic, untilFullSecond } from './traffic.ts';

interface Size {
  readonly seconds: number;
  readonly batches: number;
}

export const FULL: Size = { seconds: 240, batches: 4 };
export const QUICK: Size = { seconds: 24, batches: 1 };
const BATCH = 500;
const MINUTE_MS = 60_000;
const WITH_HOLE = 'with-hole';

/** Takes 15 units for an event, and 5 for an op with two cancelled rounds for each stored one. */
export function estimateWriteUnits({ seconds, batches }: Size): number {
  const events = batches * BATCH + seconds * LOAD.senders * LOAD.events;
  const ops = LOAD.writers * (seconds * LOAD.ops + Math.ceil(seconds / LOAD.burstEverySecs) * LOAD.burstOps);
  return 15 * (events + ops);
}

interface ScenarioOptions {
  readonly size: Size;
  readonly account: Account;
  readonly stack: Stack;
  readonly report: Report;
  /** Leads to the emulator; null with --aws. */
  readonly proxy: FaultProxy | null;
}

/** The steps of the check. It ends at the first one that fails. */
export class Scenario {
  readonly #options: ScenarioOptions;
  readonly #ledger = new TrafficLedger();
  readonly #traffic: Traffic;

  constructor(options: ScenarioOptions) {
    this.#options = options;
    this.#traffic = new Traffic(options.stack, this.#ledger, options.report);
  }

  async run(stop: AbortSignal): Promise<void> {
    const { account, stack, report, proxy } = this.#options;
    report.begin(`creating five tables named ${account.prefix}_*`);
    await account.create(stop);
    report.begin('starting the services');
    await stack.start();
    await report.check('Streams wakes the fold, whose sweep is off', () => this.#traffic.wakeFold('at-first'));
    report.begin('posting batches, to measure their cost');
    const readUnits = await this.#postBatches();

    if (proxy !== null) {
      proxy.add(cancel(every(11, callsOf('TransactWriteItems')), ['TransactionConflict']));
      proxy.add(throttle(every(13, callsOf('TransactWriteItems'))));
      report.note('The emulator has no conflicts or throttling of its own, so a proxy adds them.');
    }
    const abort = new AbortController();
    await report.check('in traffic with three kills, no page skips a seq and no watermark is ahead of its total', () =>
      Promise.all([this.#traffic.run(abort.signal), this.#killEach().finally(() => abort.abort())]),
    );
    await report.check('Streams wakes the remaining worker', () => this.#traffic.wakeFold('after-the-kill'));
    await report.check('a batch that is sent again has only duplicates', async () => {
      assert.equal(await this.#traffic.post(this.#ledger.posted.slice(0, BATCH), 0), BATCH);
    });
    await report.check('the queue drains', () => this.#untilFolded());
    await this.#checkLogs();
    await this.#checkTotals();
    await report.check('no service has ended by itself', () => assert.equal(stack.running().length, 5));
    await report.check('the watermark waits below a missing op until it is stored', () => this.#causeHole());

    report.begin('reading the write units');
    await this.#noteUnits(readUnits);
    report.note(`shards: ${await account.countShards()}; requests retried: ${this.#traffic.retries}`);
  }

  /** Returns a function that reads the batches' write units, which CloudWatch publishes only minutes later. */
  async #postBatches(): Promise<() => Promise<number>> {
    const { size, account, proxy } = this.#options;
    proxy?.traffic();
    const fromMs = Math.floor(Date.now() / MINUTE_MS) * MINUTE_MS;
    for (let nth = 0; nth < size.batches; nth++) {
      await this.#traffic.postNew(BATCH, nth);
      await this.#untilFolded();
    }
    if (proxy !== null) {
      const counted = Object.values(proxy.traffic().writeUnits).reduce((sum, units) => sum + units);
      return () => Promise.resolve(counted);
    }
    // CloudWatch counts by the minute, so the next step must not begin in this one.
    const toMs = Math.ceil(Date.now() / MINUTE_MS) * MINUTE_MS;
    await sleep(toMs + 3000 - Date.now());
    return () => account.readWriteUnits(fromMs, toMs);
  }

  async #untilFolded(): Promise<void> {
    await this.#options.stack.tidemark('query calls usage --wait');
  }

  /**
   * Kills one replica after each quarter of the traffic, as a round begins, and resolves after the last quarter. The
   * fold-worker is not replaced, because a new one sweeps all streams at its start.
   */
  async #killEach(): Promise<void> {
    const { size, stack } = this.#options;
    const quarterMs = (size.seconds * 1000) / 4;
    await sleep(quarterMs);
    for (const name of ['ingest', 'relay', 'fold-worker'] as const) {
      await untilFullSecond();
      await stack.kill(name);
      await Promise.all([sleep(quarterMs), name !== 'fold-worker' && stack.addReplica(name)]);
    }
  }

  async #checkLogs(): Promise<void> {
    const { report } = this.#options;
    const { posted, pushed } = this.#ledger;
    const traffic = this.#traffic;
    report.begin('reading the log');
    const events = await traffic.read(EVENTS);
    const ops = await traffic.read(CONTENDED);
    await report.check(`each of ${posted.length} acknowledged events is in the log once`, () =>
      assertSame(events.map(({ value }) => String(value)).sort(), posted.map(({ text }) => text).sort()),
    );
    await report.check(`each of ${ops.length} pushed ops is in the log once, in its writer's order`, () =>
      pushed.verify(ReadableStream.from(ops.map((op, at) => [BigInt(at + 1), op] as const))),
    );
    await report.check('the readers have missed nothing', async () => {
      assertSame(idsOf(await traffic.read(EVENTS, traffic.followed[EVENTS])), idsOf(events));
      assertSame(idsOf(await traffic.read(CONTENDED, traffic.followed[CONTENDED])), idsOf(ops));
    });
    await report.check('both watermarks reach the end of the log', async () => {
      await traffic.untilWatermark(EVENTS, BigInt(events.length));
      await traffic.untilWatermark(CONTENDED, BigInt(ops.length));
    });
  }

  async #checkTotals(): Promise<void> {
    const { stack, report } = this.#options;
    const assertUsage = async (commandLine: string): Promise<void> => {
      const csv = await stack.tidemark(`${commandLine} --by customer --csv`);
      const rows = csv.trim().split(/\r?\n/).slice(1);
      const usage = rows.map((row) => row.split(',').slice(-3).join(','));
      assertSame(usage, this.#ledger.usage());
    };
    await report.check('the totals are exact', () => assertUsage('query calls usage --strict'));
    await report.check('the invoice is exact', () =>
      assertUsage(`invoice calls usage invoices --month ${this.#ledger.month} --first`),
    );
    for (const commandLine of [`log verify --views ${EVENTS} ${CONTENDED}`, 'doctor'])
      await report.check(`tidemark ${commandLine} finds no error`, () => stack.tidemark(commandLine));
  }

  /**
   * Stores ops 1, 3 and 2, in that order. A read rarely meets a commit at the right moment, so the check cannot wait
   * for such a hole. By default a worker would prove at once that no transaction fills this one, so it gets the setting
   * for writers without transactions.
   */
  async #causeHole(): Promise<void> {
    const { account, stack } = this.#options;
    await stack.replace('fold-worker', { FOLD_ADD_ERA_GRACE_SECS: '3600' });
    // `wakeFold` has left three ops in this stream.
    const store = (seq: number): Promise<void> => account.copyItem('at-first-0', WITH_HOLE, seq);
    for (const seq of [0, 1, 3]) await store(seq);
    assert.equal(await this.#traffic.watermarkAfter(WITH_HOLE, 3n), 1n, 'the watermark has passed the missing op 2');
    await store(2);
    await this.#traffic.untilWatermark(WITH_HOLE, 3n);
  }

  /** The units say nothing about correctness, so a failure to read them does not fail the check. */
  async #noteUnits(readUnits: () => Promise<number>): Promise<void> {
    const { size, report } = this.#options;
    const measured = await readUnits().then(
      (units) => (units / (size.batches * BATCH)).toFixed(1),
      (error: unknown) => `not measured (${String(error)})`,
    );
    const figures = JSON.parse(readFileSync(path.join(root, 'docs/operating/figures.json'), 'utf8'));
    const published: number = figures['dynamodb-costs'].rows['an event of 300 bytes, 500 at a time'].write;
    report.note(`write units for an event in a batch: ${measured}; the manual has ${published.toFixed(1)}`);
  }
}

const idsOf = (ops: readonly Op[]): string[] => ops.map(({ opId }) => opId);

/** Names only the first difference, because the lists have thousands of entries. */
function assertSame(found: readonly string[], expected: readonly string[]): void {
  const at = [...expected, undefined].findIndex((entry, nth) => entry !== found[nth]);
  const difference = `${found[at]?.slice(0, 110)} in place of ${expected[at]?.slice(0, 110)}`;
  assert.ok(at < 0, `found ${found.length} of ${expected.length}, and first ${difference}`);
}
