import type { QueueFinding } from '@tidemark/broker';
import { MemoryBroker, passManualTime } from '@tidemark/broker/testing';
import { MemoryDedupeStore, MemoryDeduplicator } from '@tidemark/dedupe/testing';
import { OtherBrokers, type TableSettings, type TenantLookup } from '@tidemark/ingest';
import { Fault } from '@tidemark/kernel';
import { ManualTime, SeededRandom } from '@tidemark/kernel/testing';
import { Metrics } from '@tidemark/service-kit';
import { QueueWatch } from './queue-watch.ts';

const DETAIL = 'S: duplicate_window is 5, must be 120';
const odd = (repaired: boolean): QueueFinding => ({ queueName: 'acme', detail: DETAIL, repaired });

/** A watch of one tenant's queue, on a model whose findings a test sets. */
class Rig {
  readonly time = new ManualTime();
  readonly broker = new MemoryBroker({ clock: this.time, sleeper: this.time });
  readonly lines: string[] = [];
  readonly metrics = new Metrics('ingest');
  tenants = ['acme'];
  findings: QueueFinding[] | Fault = [];
  checkOtherBrokers = async (_queues?: readonly string[]) => {};
  readonly watch: QueueWatch;

  constructor() {
    const note = (level: string) => (fields: unknown, message?: string) =>
      void this.lines.push(`${level}: ${message ?? String(fields)}`);
    const log = { info: note('info'), warn: note('warn'), error: note('error') };
    const broker = {
      queues: () => this.broker.queues(),
      statsOf: (tenants: readonly string[]) => this.broker.statsOf(tenants),
      verifyQueues: async () => {
        if (this.findings instanceof Fault) throw this.findings;
        return this.findings;
      },
    };
    const { metrics } = this;
    this.watch = new QueueWatch({
      broker,
      losses: { check: async () => {} },
      otherBrokers: { check: (queues) => this.checkOtherBrokers(queues) },
      metrics,
      log: log as never,
      tenants: () => this.tenants,
    });
  }

  async gauges(): Promise<Record<string, number>> {
    const text = await this.metrics.registry.metrics();
    const lines = text.split('\n').filter((line) => line.startsWith('tidemark_queue_'));
    return Object.fromEntries(
      lines.map((line) => [
        `${line.slice('tidemark_queue_'.length, line.indexOf('{'))}`,
        Number(line.split(' ').at(-1)),
      ]),
    );
  }
}

let rig: Rig;
beforeEach(async () => {
  rig = new Rig();
  await rig.broker.openQueue('acme', 1000n);
});

test('OPS-4: metrics show how full each queue is, and the age of its oldest event', async () => {
  await rig.broker.publish({ queueName: 'acme', table: 't' }, Buffer.from('12345'));
  rig.time.advance(2500);
  await rig.watch.look();
  const { bytes } = await rig.broker.stats('acme');
  expect(await rig.gauges()).toEqual({
    messages: 1,
    bytes: Number(bytes),
    bytes_max: 1000,
    dead_letters: 0,
    oldest_seconds: 2.5,
    findings: 0,
  });
});

test('OPS-4: a queue that cannot be checked has no metrics until it can be checked again', async () => {
  await rig.watch.look();
  rig.findings = new Fault('unavailable', 'gone');
  await rig.watch.look();
  await rig.watch.look();
  expect(await rig.gauges()).toEqual({ findings: 0 });
  expect(rig.lines).toEqual(['warn: cannot check the queues']);
  rig.findings = [];
  await rig.watch.look();
  expect(await rig.gauges()).toMatchObject({ messages: 0 });
  rig.tenants = ['other'];
  await rig.watch.look();
  expect(await rig.gauges()).toEqual({ findings: 0 });
});

test('ING-6: a misconfigured stream that all tenants share makes the service not ready until it is fixed', async () => {
  await rig.watch.look();
  await expect(rig.watch.check()).resolves.toBeUndefined();
  rig.findings = [{ ...odd(false), queueName: null }];
  await rig.watch.look();
  await rig.watch.look();
  await expect(rig.watch.check()).rejects.toMatchObject({ code: 'misconfigured', message: DETAIL });
  expect(await rig.gauges()).toMatchObject({ findings: 1 });
  rig.findings = new Fault('unavailable', 'gone');
  await rig.watch.look();
  await expect(rig.watch.check()).rejects.toMatchObject({ message: DETAIL });
  rig.findings = [];
  await rig.watch.look();
  await expect(rig.watch.check()).resolves.toBeUndefined();
  expect(rig.lines).toEqual([
    'error: queue misconfigured: it takes no events until it is fixed',
    'warn: cannot check the queues',
    'info: queue configuration is correct again',
  ]);
});

test('ING-6: a repaired queue is logged, and does not make the service not ready', async () => {
  rig.findings = [odd(true)];
  await rig.watch.look();
  await expect(rig.watch.check()).resolves.toBeUndefined();
  expect(rig.lines).toEqual(['warn: queue configuration was changed and has been repaired']);
});

test('ING-6: the queues are checked at the start and then periodically', async () => {
  const stopping = new AbortController();
  const running = rig.watch.run(rig.time, stopping.signal);
  await passManualTime(rig.time, 1);
  expect(await rig.gauges()).toMatchObject({ messages: 0 });
  await rig.broker.publish({ queueName: 'acme', table: 't' }, Buffer.from('1'));
  await passManualTime(rig.time, 15_000);
  expect(await rig.gauges()).toMatchObject({ messages: 1 });
  stopping.abort();
  await running;
});

test.each([
  ['acme', 'no_queue', /^tenant acme is not served.*duplicate_window/],
  ['acme.calls~1of2', [0, 2], /^a table of tenant acme uses the tenant's queue.*duplicate_window/],
])('ING-6: the misconfigured queue %s takes no events, and affects no other', async (queue, expected, warning) => {
  const split = { partitions: 2 } as TableSettings;
  const all: TenantLookup = { kind: 'served', tables: new Map(Object.entries({ calls: split, other: split })) };
  const tables = rig.watch.guard({ tenants: () => rig.tenants, tenant: () => all });
  const partitionsOf = (tenant: string) => {
    const lookup = tables.tenant(tenant);
    return lookup.kind === 'served' ? [...lookup.tables.values()].map(({ partitions }) => partitions) : lookup.kind;
  };
  rig.findings = [{ ...odd(false), queueName: queue }];
  await rig.watch.look();
  await expect(rig.watch.check()).resolves.toBeUndefined();
  expect(partitionsOf('acme')).toEqual(expected);
  expect(partitionsOf('next')).toEqual([2, 2]);
  expect(rig.watch.warnings()).toEqual([expect.stringMatching(warning)]);
  rig.findings = [];
  await rig.watch.look();
  expect(partitionsOf('acme')).toEqual([2, 2]);
  expect(rig.watch.warnings()).toEqual([]);
});

test('the start waits for a check that may yet succeed, but not for one that cannot', async () => {
  const rig = new Rig();
  rig.checkOtherBrokers = () => Promise.reject(new Fault('conflict', 'busy'));
  await expect(rig.watch.checkAtStart()).rejects.toMatchObject({ code: 'unavailable' });
  rig.checkOtherBrokers = () => Promise.reject(new Fault('misconfigured', 'denied'));
  await rig.watch.checkAtStart();
  expect(rig.lines).toEqual(['warn: cannot check the queues for lost events; will retry']);
});

test('a queue without a leader does not delay the start for the other tenants', async () => {
  const rig = new Rig();
  rig.broker.statsOf = () => Promise.reject(new Fault('unavailable', 'the stream is offline'));
  const stores = { clock: rig.time, random: new SeededRandom(1) };
  const deduplicator = new MemoryDeduplicator(new MemoryDedupeStore(stores));
  const others = new OtherBrokers({ ...stores, broker: rig.broker, deduplicator });
  rig.checkOtherBrokers = (queues) => others.check(queues);
  await rig.watch.checkAtStart();
  expect(rig.lines).toEqual([]);
});
