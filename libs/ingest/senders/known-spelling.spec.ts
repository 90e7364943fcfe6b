import { fixedTables } from '../tables.ts';
import { senderTable } from '../testing/index.ts';
import { IngestWorld } from '../testing/world.ts';

const EVENT = { specversion: '1.0', id: 'e1', source: '/teams/north%20west', subject: 'a%2Fb', data: { n: '5%20' } };

let world: IngestWorld;
beforeEach(() => {
  world = new IngestWorld({ tables: fixedTables({ '0': [{ ...senderTable('t', 'cloudevents'), rejects: 'kept' }] }) });
});

const MODES = {
  binary({ data, ...attributes } = EVENT) {
    const headers = Object.fromEntries(Object.entries(attributes).map(([name, value]) => [`ce-${name}`, value]));
    return world.receive('t', JSON.stringify(data), { ...headers, 'content-type': 'application/json' });
  },
  structured: (event = EVENT) =>
    world.receive('t', JSON.stringify(event), { 'content-type': 'application/cloudevents+json' }),
  imported: (event = EVENT) => world.post(JSON.stringify([event]), { table: 't', hasDetails: true }),
};

test.each([
  ['binary', 'structured', '/teams/north west'],
  ['binary', 'imported', '/teams/north west'],
  ['structured', 'binary', EVENT.source],
] as const)('SND-2: an id with an escape is one event, first %s and then %s', async (first, second, source) => {
  await MODES[first]();
  for (const mode of [second, first]) expect((await MODES[mode]()).body).toMatchObject({ duplicates: 1, failed: 0 });
  expect((await world.queued()).map(({ data }) => JSON.parse(data))).toMatchObject([{ source }]);
});

test('SND-2: the other spelling of an event in flight is told to retry', async () => {
  const statuses: number[] = [];
  world.beforePublish(1, async () => void statuses.push((await MODES.structured()).status));
  await MODES.binary();
  expect([statuses, (await world.queued()).length]).toEqual([[503], 1]);
});

test('ING-15: another event under the other spelling is a reject', async () => {
  await MODES.binary();
  await MODES.structured({ ...EVENT, data: { n: '7' } });
  expect((await world.queued()).map(({ table }) => table)).toEqual(['t', 't_rejected']);
});

test('an id without an escape costs no lookup', async () => {
  const reserve = jest.spyOn(world.dedupe, 'reserve');
  await MODES.binary({ ...EVENT, source: '/100%' });
  expect(reserve).toHaveBeenCalledTimes(1);
});
