import { findForeignQueue, findForeignViews } from './foreign-stores.ts';
import type { Services } from './services.ts';

const BASE = 1_799_000_000_000_000;

test.each([
  ['the same queue', { identity: 'a', end: 5 }, { identity: 'a', end: 6 }, 0],
  ['a queue that one server cannot identify', { identity: 'a', end: 5 }, { identity: null, end: 5 }, 0],
  ['an ingest that does not tell', null, { identity: 'b', end: 0 }, 0],
  ['a relay that does not tell', { identity: 'a', end: 5 }, undefined, 0],
  ['another queue', { identity: 'a', end: 5 }, { identity: 'b', end: 9 }, 1],
  ['a copy that has grown', { identity: 'a', end: 5 }, { identity: 'a', end: 4 }, 1],
  ['a queue that the relay lacks', { identity: 'a', end: 0 }, null, 1],
])('QRY-8: the queues of ingest and the relay are compared: %s', async (_, written, queue, warnings) => {
  const services = { ingest: { fetchQueue: async () => written }, relay: { fetchIntake: async () => ({ queue }) } };
  expect(await findForeignQueue(services as unknown as Services, '0', 'calls')).toHaveLength(warnings);
});

test.each([
  ['no timeline', { folded_through: 5 }, { head: 5 }, 0],
  ['a restore without later ops', { folded_through: BASE }, { head: 3, bases: [BASE - 9, BASE] }, 0],
  ['a restore with later ops', { folded_through: BASE + 2 }, { head: BASE + 2, bases: [BASE] }, 0],
  ["a drill's timeline", { folded_through: BASE }, { head: 5 }, 1],
  ["a drill's timeline after a restore", { folded_through: BASE }, { head: BASE - 7, bases: [BASE - 9] }, 1],
  ["a drill's timeline in one partition", { folded_through: 0, partitions: [5, BASE] }, { head: 5 }, 1],
])('QRY-8: the watermarks are compared with the timelines of the log: %s', async (_, marks, ends, warnings) => {
  const services = { relay: { fetchEnds: async () => ends } } as unknown as Services;
  const body = { more: false, undated: 0, ...marks };
  expect(await findForeignViews(services, '0.calls', body)).toHaveLength(warnings);
});
