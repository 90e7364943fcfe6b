// Live lists without a browser. todo-gateway.release.spec.ts has the cases that need one.
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { until } from '@tidemark/kernel/testing';
import { clearLists, connectFold, type LiveList, liveList, type LiveListOptions } from '@tidemark/libs-client/plain';
import { root } from '../testing/root.ts';
import { buildServices, ServiceProcess } from '../testing/service-process.ts';

const folder = mkdtempSync(path.join(os.tmpdir(), 'tidemark-live-list-'));
const services: ServiceProcess[] = [];
const lists: LiveList[] = [];
let urls: { relayUrl: string; foldUrl: string };

async function startServices(data: string, env: NodeJS.ProcessEnv = {}) {
  const settings = { TIDEMARK_DATA: path.join(folder, data), RELAY_ADDR: '127.0.0.1:0', FOLD_ADDR: '127.0.0.1:0' };
  const relay = new ServiceProcess('relay', settings);
  const fold = new ServiceProcess('fold-worker', { ...settings, ...env });
  services.push(relay, fold);
  return { relayUrl: (await relay.listening()).url, foldUrl: (await fold.listening()).url };
}

beforeAll(async () => {
  await buildServices();
  urls = await startServices('data');
});
afterEach(() => lists.splice(0).forEach((list) => list.close()));
afterAll(async () => {
  await Promise.all(services.map((service) => service.destroy()));
  rmSync(folder, { recursive: true });
});

function open(stream: string, options: Partial<LiveListOptions> = {}): LiveList {
  const list = liveList({ ...urls, stream, kind: 'item', state: {}, ...options });
  lists.push(list);
  return list;
}

const noNetwork: typeof fetch = () => Promise.reject(new TypeError('no network'));
const noReads: typeof fetch = (url, init) => (init?.method === 'GET' ? noNetwork(url) : fetch(url, init));
const idsOf = (list: LiveList) => [...list.getSnapshot().documents.keys()].join();
const reaches = (list: LiveList, connection: string) => until(() => list.getSnapshot().connection === connection, 10);
const allFolded = (state: object) => until(() => !Object.keys(state).some((key) => /\.(op|pushed):/.test(key)), 10);

/** Resolves to a state whose cache has the item `a`. */
async function stateWithItem(stream: string): Promise<Record<string, string>> {
  const state = {};
  const list = open(stream, { state });
  list.set('a', 'title', 'Tea');
  await allFolded(state);
  list.close();
  return state;
}

test('a snapshot reports an outage and its end, and keeps its identity while nothing changes', async () => {
  let network = noNetwork;
  let requests = 0;
  const counted: typeof fetch = (url, init) => {
    requests++;
    return network(url, init);
  };
  const list = open('outage', { fetch: counted });
  await reaches(list, 'offline');
  const offline = list.getSnapshot();
  expect(offline).toMatchObject({ isLoaded: false, errors: { read: { status: null } } });
  await until(() => requests > 4, 10);
  expect(list.getSnapshot()).toBe(offline);
  list.set('a', 'title', 'Tea');
  expect([idsOf(list), list.getSnapshot().unsent]).toEqual(['a', 1]);
  network = fetch;
  await until(() => list.getSnapshot().unsent === 0, 10);
  await reaches(list, 'online');
  expect(list.getSnapshot()).toMatchObject({ isLoaded: true, errors: { push: null, read: null, storage: null } });
});

test('a refused edit is undone and reported, and later ones are stored', async () => {
  const state = {};
  const list = open('refused', { state });
  list.set('a', 'title', 'x'.repeat(9_000_000));
  list.set('b', 'title', 'Tea');
  await allFolded(state);
  expect([idsOf(list), list.getSnapshot().refused.map(({ op }) => op.targetId)]).toEqual(['b', ['a']]);
  list.dismissRefused();
  expect(list.getSnapshot().refused).toEqual([]);
});

test('an edit that the list of another kind has pushed still shows offline', async () => {
  const state = await stateWithItem('kinds');
  const items = open('kinds', { state, fetch: noNetwork });
  items.set('b', 'title', 'Milk');
  items.close();
  const notes = open('kinds', { state, kind: 'note' });
  await until(() => notes.getSnapshot().isLoaded && notes.getSnapshot().unsent === 0, 10);
  open('kinds', { kind: 'note' }).set('n', 'text', 'Hello');
  await until(() => idsOf(notes) === 'n', 10);
  const reopened = open('kinds', { state, fetch: noNetwork });
  await reaches(reopened, 'offline');
  expect(idsOf(reopened)).toBe('a,b');
});

async function stateWithUnreadPush(stream: string): Promise<Record<string, string>> {
  const state = await stateWithItem(stream);
  const list = open(stream, { state, fetch: noReads });
  list.set('b', 'title', 'Milk');
  await until(() => list.getSnapshot().unsent === 0, 10);
  expect(idsOf(list)).toBe('a,b');
  list.close();
  return state;
}

test('an erasure removes cached documents and pushed edits from the device', async () => {
  const state = await stateWithUnreadPush('erased');
  for (const url of [urls.relayUrl, urls.foldUrl])
    expect((await fetch(`${url}/v1/streams/erased`, { method: 'DELETE' })).ok).toBe(true);
  const list = open('erased', { state });
  await until(() => list.getSnapshot().isLoaded && idsOf(list) === '', 10);
  expect(JSON.stringify(state)).not.toMatch(/Tea|Milk/);
});

test('so does a log that was replaced by one without the stream', async () => {
  const state = await stateWithUnreadPush('replaced');
  const list = open('replaced', { state, ...(await startServices('replaced')) });
  await reaches(list, 'online');
  expect(idsOf(list)).toBe('');
  expect(JSON.stringify(state)).not.toMatch(/Tea|Milk/);
});

test('a sign-out reports the unsent edits of all streams first, and leaves the keys of the application', async () => {
  const state = { ...(await stateWithItem('ann')), 'tidemark.options': 'dark' };
  const ann = open('ann', { state });
  open('bob', { state, fetch: noNetwork }).set('b', 'title', 'Beer');
  await reaches(ann, 'online');
  expect(await clearLists({ state })).toMatchObject({ kind: 'unsent', ops: [{ targetId: 'b' }] });
  expect(idsOf(ann)).toBe('a');
  expect(await clearLists({ state, discardUnsent: true })).toEqual({ kind: 'cleared' });
  expect([idsOf(ann), ann.getSnapshot().connection]).toEqual(['', 'closed']);
  expect(() => ann.delete('a')).toThrow('the edit was not made');
  expect(state).toEqual({ 'tidemark.options': 'dark', 'tidemark.signOuts': '1' });
});

test("the manual's first declaration keeps the tutorial's titles, ticks and deletions", async () => {
  const [, declaration = ''] =
    /```json\n([^]*?)```/.exec(readFileSync(path.join(root, 'docs/reducers.md'), 'utf8')) ?? [];
  const file = path.join(folder, 'reducers.json');
  writeFileSync(file, declaration);
  const declared = await startServices('declared', { FOLD_REDUCERS: file });
  const state = {};
  const list = open('todo', { state, ...declared });
  for (const title of ['Milk', 'Salt', 'Tea']) list.set(title, 'title', title);
  list.set('Milk', 'done', true);
  list.delete('Salt');
  await allFolded(state);
  const { documents } = await connectFold({ url: declared.foldUrl }).documents('todo', 'item');
  expect(documents.map(({ fields }) => fields)).toEqual([{ title: 'Milk', done: true }, { title: 'Tea' }]);
});
