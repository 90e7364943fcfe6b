// What the controllers pass on to the log. lifetime.all.spec.ts calls them over HTTP.
import 'reflect-metadata';
import { Rig } from '@tidemark/lifetime/testing';
import { sqlitePlace } from '@tidemark/lifetime/testing/sqlite';
import { Layouts } from '@tidemark/op-store';
import { MemoryOpStore, writeLayout } from '@tidemark/op-store/testing';
import type { FastifyRequest } from 'fastify';
import { overwritingAll } from '../log/overwrite.ts';
import { LifetimeController } from './lifetime.controller.ts';
import { StreamsController } from './streams.controller.ts';

let rig: Rig;
beforeEach(async () => {
  rig = await new Rig(sqlitePlace()).open();
});

const lifetimeOf = ({ parts, log }: Rig) => new LifetimeController(parts, null, new Layouts(log));
const requestOf = (body = {}) => ({ body: Buffer.from(JSON.stringify(body)) }) as FastifyRequest;
const segmentFiles = () => [...rig.archive.stored.keys()].filter((name) => name.endsWith('.gz'));

test("LIF-4: a reader's lease lasts as many seconds as it has asked for", async () => {
  await rig.push(1);
  const { until } = await lifetimeOf(rig).hold('s', 'reader', requestOf({ through: 0, lease_secs: 60 }));
  expect(until).toBe(new Date(rig.time.now() + 60_000).toISOString());
});

test('LIF-7: asking for the lost ops of a partition or its table gives none of them up', async () => {
  const partition = '0.calls~1of2';
  await writeLayout(rig.log, '0.calls', 2);
  await rig.push(10, 'op', partition);
  await rig.retain({ ops: 1 });
  rig.archive.stored.delete(segmentFiles()[0]!);
  const before = await rig.parts.lifetime.stream(partition);
  expect(await lifetimeOf(rig).lost(partition)).toMatchObject({ ops: 4 });
  await expect(lifetimeOf(rig).lost('0.calls')).rejects.toThrow(`begin with ${partition}`);
  expect(await rig.parts.lifetime.stream(partition)).toEqual(before);
});

test('LIF-7: a recovery does not skip a missing file unasked', async () => {
  await rig.push(13);
  await rig.retain({});
  rig.archive.stored.delete(segmentFiles()[1]!);
  const adopt = (await rig.parts.lifetime.log())!.id;
  const controller = lifetimeOf(await rig.beside(sqlitePlace()));
  for (const query of [{ adopt }, { adopt, skip_missing: 'false' }])
    await expect(controller.recover(query, requestOf())).rejects.toThrow('seqs 5 to 8');
});

test('OPS-10: the head and the erasures of a stream come from the primary, unless a stale head will do', async () => {
  const { log, parts } = rig;
  await rig.push(2);
  await log.erase('s');
  const layouts = new Layouts(log);
  const standby = { opStore: new MemoryOpStore(), layouts, parts };
  const streams = new StreamsController(log, { warn() {} }, null, parts, {} as never, layouts, standby, {} as never);
  expect(await streams.head('s', {})).toMatchObject({ head: 2n, erased_through: 2n });
  expect(await streams.head('s', { stale: '1' })).toMatchObject({ head: 0n });
});

test('ERA-4: a store that fails to overwrite erased bytes is reported, also if another succeeds', async () => {
  const stores = [
    { overwriteRemoved: async () => null },
    { overwriteRemoved: () => Promise.reject(new Error('away')) },
  ];
  const log = overwritingAll(rig.log, stores, { sleep: async () => {} });
  expect(await log.overwriteRemoved?.('s')).toContain('away');
});
