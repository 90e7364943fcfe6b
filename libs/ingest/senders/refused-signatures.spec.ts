import { fixedTables } from '../tables.ts';
import { githubHeaders, senderTable } from '../testing/index.ts';
import { IngestWorld } from '../testing/world.ts';

const load = () => fixedTables({ '0': [senderTable('t', 'github')] });
let tables = load();
let world: IngestWorld;
const send = (secret?: string) => world.receive('t', '{}', githubHeaders('d', '{}', secret));

test.each<[string, () => unknown]>([
  ['it accepts one', () => send()],
  ['its settings change', () => (tables = load())],
  ['a day has passed', () => world.time.advance(86_400_000)],
])('a table is named from the third refused signature until %s', async (_, end) => {
  world = new IngestWorld({ tables: { ...tables, tenant: (id) => tables.tenant(id) } });
  const { signatures } = world.service;
  await send('wrong');
  await world.receive('t', '{}', {});
  expect(signatures.list()).toEqual([]);
  await send('wrong');
  expect(signatures.list()).toEqual([{ stream: '0.t', requests: 3, error: expect.stringContaining('signature') }]);
  await end();
  expect(signatures.list()).toEqual([]);
  await send('wrong');
  expect(signatures.list()).toEqual([]);
});

test('a table is named if its sender signs correctly but posts forms', async () => {
  world = new IngestWorld({ tables });
  const headers = { ...githubHeaders('d', 'payload=1'), 'content-type': 'application/x-www-form-urlencoded' };
  for (let sent = 0; sent < 3; sent++) expect((await world.receive('t', 'payload=1', headers)).status).toBe(415);
  expect(world.service.signatures.list()).toMatchObject([{ error: expect.stringContaining('the body is a form') }]);
  await send();
  expect(world.service.signatures.list()).toEqual([]);
});

test('a table is named if its signed bodies are too large', async () => {
  world = new IngestWorld({ tables });
  const headers = { ...githubHeaders('d', '{}'), 'content-length': '2000000' };
  for (let sent = 0; sent < 3; sent++) expect((await world.receive('t', '{}', headers)).status).toBe(413);
  expect(world.service.signatures.list()).toMatchObject([{ requests: 3, error: expect.stringContaining('exceeded') }]);
});
