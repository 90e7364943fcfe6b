import { setImmediate } from 'node:timers/promises';
import { ManualTime } from '@tidemark/kernel/testing';
import { Metrics } from '@tidemark/service-kit';
import type { ConsumerStatus } from '@tidemark/wire/responses';
import { watchConsumers } from './consumer-gauges.ts';

const BATCH = { after: 0n, last: 1n, id: 'id', status: 422, at: '', retry: false };

function watch() {
  const [clock, metrics] = [new ManualTime(), new Metrics('relay')];
  const world = { all: [] as ConsumerStatus[], pages: 0, isDown: false, warnings: 0 };
  const list = async (after: string | null, limit: number) => {
    world.pages++;
    if (world.isDown) throw new Error('down');
    const end = Number(after) + limit;
    return { consumers: world.all.slice(Number(after), end), next: end < world.all.length ? String(end) : null };
  };
  watchConsumers({ list }, { metrics, clock, log: { warn: () => void world.warnings++ } });
  const idle = { stream: 's', kind: 'consumer', owner: null, cursor: 7n, head: 7n, lag: 0n, holder: null } as const;
  const add = (name: string, more: Partial<ConsumerStatus> = {}) =>
    world.all.push({
      ...idle,
      name,
      moved_at: new Date(clock.now()).toISOString(),
      failure: null,
      parked: [],
      ...more,
    });
  /** The lines of the second of two reads, since the first starts the survey. */
  const lines = async (): Promise<string[]> => {
    await metrics.registry.metrics();
    await setImmediate();
    const text = (await metrics.registry.metrics()).replaceAll(/,?(tidemark_)?service="relay"/g, '');
    return text.split('\n').filter((line) => line.startsWith('tidemark_consumer'));
  };
  return { clock, world, add, lines };
}

test('the gauges show each consumer, count time only with lag, and lose one that is removed', async () => {
  const { clock, world, add, lines } = watch();
  const failure = { at: '', reason: 'no', attempts: 3 };
  add('idle');
  add('crm', { kind: 'webhook', lag: 2n, failure, parked: [BATCH], holder: { worker: 'w', until: '' } });
  clock.advance(60_000);
  expect(await lines()).toEqual(
    expect.arrayContaining([
      'tidemark_consumers{kind="webhook"} 1',
      'tidemark_consumer_stalled_seconds{stream="s",consumer="idle"} 0',
      'tidemark_consumer_stalled_seconds{stream="s",consumer="crm"} 60',
      'tidemark_consumer_cursor{stream="s",consumer="crm"} 7',
      'tidemark_consumer_lag_ops{stream="s",consumer="crm"} 2',
      'tidemark_consumer_held{stream="s",consumer="crm"} 1',
      'tidemark_consumer_failed_attempts{stream="s",consumer="crm"} 3',
      'tidemark_consumer_parked_batches{stream="s",consumer="crm"} 1',
    ]),
  );
  expect(world.pages).toBe(1);
  world.all.pop();
  clock.advance(10_000);
  expect((await lines()).join()).not.toContain('crm');
});

test('among thousands the series are bounded, and parked batches hide no stalled consumer', async () => {
  const { clock, add, lines } = watch();
  for (let nth = 0; nth < 2100; nth++) add(`c${nth}`, { parked: nth < 500 ? [BATCH] : [] });
  add('stalled', { lag: 1n });
  clock.advance(1000);
  const cursors = (await lines()).filter((line) => line.startsWith('tidemark_consumer_cursor'));
  expect(cursors.length).toBeLessThanOrEqual(200);
  expect(cursors.join()).toContain('"stalled"');
});

test('old markers of imports hide no stalled consumer', async () => {
  const { clock, add, lines } = watch();
  for (let nth = 0; nth < 200; nth++) add('restated-rows', { stream: `t${nth}`, lag: 1n });
  clock.advance(1000);
  add('stalled', { lag: 1n });
  clock.advance(1000);
  expect((await lines()).join()).toContain('"stalled"');
});

test('while the store fails the values stay, their age rises, and the log says so once', async () => {
  const { clock, world, add, lines } = watch();
  add('crm', { parked: [BATCH] });
  await lines();
  world.isDown = true;
  for (const age of [10, 20]) {
    clock.advance(10_000);
    const shown = (await lines()).join('\n');
    expect(shown).toContain('tidemark_consumer_parked_batches{stream="s",consumer="crm"} 1');
    expect(shown).toMatch(new RegExp(`^tidemark_consumers_age_seconds\\S* ${age}$`, 'm'));
  }
  expect([world.pages, world.warnings]).toEqual([3, 1]);
});

test('the consumers of emitted records are counted for each table, over all tenants', async () => {
  const { clock, world, add, lines } = watch();
  const counts = async () => (await lines()).filter((line) => line.startsWith('tidemark_consumers_of_emitted'));
  for (const source of ['a.usage', 'b.usage']) add('crm', { emitted: { table: 'quota_emitted', source } });
  add('other');
  expect(await counts()).toEqual(['tidemark_consumers_of_emitted{table="quota_emitted"} 2']);
  world.all.length = 0;
  clock.advance(60_000);
  expect(await counts()).toEqual([]);
});
