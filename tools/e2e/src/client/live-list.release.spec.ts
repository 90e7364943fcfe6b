// Live lists while an operator changes the installation.
import { type LiveList, liveList } from '@tidemark/libs-client/plain';
import { COSTS, VendorSite } from '../command/vendor-site.ts';
import { untilPasses } from '../testing/deployment.ts';
import { type Servers, startServers } from '../testing/servers.ts';
import { buildServices } from '../testing/service-process.ts';
import { createStore, settingsOf } from '../testing/stores.ts';

jest.setTimeout(300_000);

const lists: LiveList[] = [];
let servers: Servers;
let site: VendorSite;

beforeAll(async () => {
  await buildServices();
  servers = await startServers();
});
afterAll(() => servers?.stop());
beforeEach(async () => {
  site = await VendorSite.create('sqlite', servers);
});
afterEach(async () => {
  lists.splice(0).forEach((list) => list.close());
  await site.remove();
});

/** A restarted service has a new port. */
const gateway: typeof fetch = (url, init) =>
  fetch(
    String(url).replace(/^http:\/\/localhost\/(\w+)/, (_, name: 'relay' | 'fold') => site.urls[name]),
    init,
  );

function open(stream: string, kind: string, state = {}): LiveList {
  const urls = { relayUrl: 'http://localhost/relay', foldUrl: 'http://localhost/fold' };
  const list = liveList({ ...urls, stream, kind, state, fetch: gateway });
  lists.push(list);
  return list;
}

async function whenOnline(list: LiveList) {
  await untilPasses(async () => expect(list.getSnapshot()).toMatchObject({ connection: 'online', unsent: 0 }));
  return list.getSnapshot();
}

const shows = (list: LiveList, ids: string) =>
  untilPasses(async () => expect([...list.getSnapshot().documents.keys()].join()).toBe(ids));

test('the list of an unknown total has a warning, also on a later visit, until the total exists', async () => {
  await site.start();
  await site.succeed('ingest final.csv --table costs --wait');
  const state = {};
  const warned = { documents: new Map(), warning: expect.stringContaining('no total or kind "spend"') };
  const first = open('0.costs', 'spend', state);
  expect(await whenOnline(first)).toMatchObject(warned);
  first.close();
  const later = open('0.costs', 'spend', state);
  expect(later.getSnapshot()).toMatchObject(warned);
  expect(await whenOnline(later)).toMatchObject(warned);
  site.saveTable('costs', { ...COSTS, revision: 2, totals: { ...COSTS.totals, spend: { by: ['customer'] } } });
  await shows(later, 'acme');
  expect(later.getSnapshot().warning).toBeNull();
  expect(await whenOnline(open('ann.groceries', 'item'))).toMatchObject({ isLoaded: true, warning: null });
});

test('the warning of an unknown kind ends with its first document', async () => {
  await site.start();
  const notes = open('0.costs', 'note');
  expect((await whenOnline(notes)).warning).toContain('no total or kind "note"');
  open('0.costs', 'note').set('a', 'text', 'Checked');
  await shows(notes, 'a');
  expect(notes.getSnapshot().warning).toBeNull();
});

test('a restore removes the lost edits from the devices, and keeps the unsent ones', async () => {
  await site.start();
  const [phone, laptop, idle] = [open('todo', 'item'), open('todo', 'item'), open('idle', 'item')];
  phone.set('a', 'title', 'Tea');
  await shows(laptop, 'a');
  await site.succeed('backup monday');
  phone.set('lost', 'title', 'Milk');
  idle.set('lost', 'title', 'Milk');
  await shows(laptop, 'a,lost');
  await Promise.all([phone, idle].map(whenOnline));
  await site.stop();
  phone.set('b', 'title', 'Salt');
  await site.succeed('restore monday --replace');
  await site.start();
  await Promise.all([shows(phone, 'a,b'), shows(laptop, 'a,b'), shows(idle, '')]);
});

test('a list continues after a move to Postgres, with the edits of the downtime', async () => {
  await site.start();
  const [phone, laptop] = [open('todo', 'item'), open('todo', 'item')];
  for (const id of ['a', 'b']) phone.set(id, 'title', 'Tea');
  await shows(laptop, 'a,b');
  await site.stop();
  phone.delete('a');
  laptop.set('c', 'title', 'Salt');
  await createStore(site, 'postgres');
  await site.succeed('log move postgres --finish');
  site.set(settingsOf('postgres', servers));
  await site.start();
  await Promise.all([shows(phone, 'b,c'), shows(laptop, 'b,c')]);
});
