import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { QUEUE_SEALED } from '@tidemark/broker';
import type { KnownId } from '@tidemark/dedupe';
import { Layouts } from '@tidemark/op-store';
import { commandSettings } from '@tidemark/stores/settings';
import { encodeEvent } from '@tidemark/wire';
import { deadLettersIn, moveIdsOf, QueueDrain, unsealQueue } from './events.ts';
import { Site } from './site.ts';

const topic = { queueName: '0', table: 'stock' };

let folder: string;
let source: Site;
let target: Site;

beforeEach(() => {
  folder = mkdtempSync(path.join(tmpdir(), 'tidemark-move-'));
  const siteIn = (name: string): Site => new Site(commandSettings({ TIDEMARK_DATA: path.join(folder, name) }));
  [source, target] = [siteIn('source'), siteIn('target')];
});
afterEach(async () => {
  await Promise.all([source.close(), target.close()]);
  rmSync(folder, { recursive: true });
});

test('MOV-3, MOV-5: a sealed queue takes nothing, its events become ops of the old log, and what is no event becomes a dead letter', async () => {
  const broker = await source.broker();
  await broker.openQueue('0', 100_000n);
  const event = { table: 'stock', receivedTimestamp: '2026-01-01T00:00:00Z', id: null, entity: null, data: '{}' };
  for (const body of [encodeEvent(event), Buffer.from('no event')]) await broker.publish(topic, body);
  await broker.seal!.set();
  expect(await broker.publish(topic, encodeEvent(event))).toEqual({ kind: 'sealed', detail: QUEUE_SEALED });
  await expect(broker.openQueue('0', 100_000n)).rejects.toThrow(QUEUE_SEALED);
  expect(await (await QueueDrain.open(source)).run(() => {})).toBe(1);
  expect([await unsealQueue(source), await unsealQueue(source)]).toEqual([true, false]);
  expect(await broker.publish(topic, encodeEvent(event))).toMatchObject({ kind: 'stored' });
  expect([await (await source.log()).opStore.head('0.stock'), await deadLettersIn(broker)]).toEqual([1n, 1n]);
});

test('MOV-3: the first events of a split leave a sealed queue, after the earlier events of their table', async () => {
  const broker = await source.broker();
  const partition = '0.stock~1of2';
  const event = { table: 'stock', receivedTimestamp: '2026-01-01T00:00:00Z', id: null, entity: null, data: '{}' };
  for (const queue of ['0', partition]) await broker.openQueue(queue, 100_000n);
  await broker.publish(topic, encodeEvent(event));
  await broker.publish({ ...topic, queueName: partition }, encodeEvent(event, 'table'));
  await broker.seal!.set();
  expect(await (await QueueDrain.open(source)).run(() => {})).toBe(2);
  const { opStore } = await source.log();
  expect(await new Layouts(opStore).of('0.stock')).toEqual({ partitions: 2, through: 1n });
  expect(await opStore.head(partition)).toBe(1n);
});

test('MOV-3: an id keeps its fingerprint, its event and the end of its retention, and an expired one stays behind', async () => {
  const keyOf = (id: string) => ({ tenant: '0', table: 'stock', id, erasures: 0n, fingerprint: 5n });
  const live: KnownId[] = [
    { key: keyOf('a/ü@'), occurrence: 0, endsMs: null },
    { key: keyOf('b'), occurrence: 7, endsMs: Date.now() + 3_600_000 },
  ];
  const others = [
    { key: keyOf('expired'), occurrence: 7, endsMs: 1000 },
    { key: keyOf('x'.repeat(2000)), occurrence: 0, endsMs: null },
  ];
  await (await source.ids()).remember([...live, ...others]);
  expect(await moveIdsOf(source, target, true, () => {})).toEqual({ ids: 2, unnamed: 1 });
  const ids = await target.ids();
  expect(ids.kind === 'listed' && (await Array.fromAsync(ids.list())).flat()).toEqual(live);
});
