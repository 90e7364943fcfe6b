/** Erasures through the relay alone, as an application makes them, on the built services. */
import { SIXTEENTH_RELEASE, roleKey } from '@tidemark/tools-services';
import { CallsSite, calls } from '../partitions/job.ts';
import { untilPasses } from '../testing/deployment.ts';
import { buildRelease, current } from '../testing/release.ts';
import { type Servers, startServers } from '../testing/servers.ts';
import { buildServices } from '../testing/service-process.ts';

jest.setTimeout(300_000);
let servers: Servers;
let released: string;
beforeAll(async () => {
  [servers, released] = await Promise.all([startServers(), buildRelease(SIXTEENTH_RELEASE), buildServices()]);
});
afterAll(() => servers.stop());

const SPENT = `{ kind: 'spent', table: 'plain', revision: 1, key: ({ data }) => data.customer, fold: (n) => (n ?? 0) + 1 }`;

async function idsAt(fold: string, table: string, kind = table): Promise<string[]> {
  const response = await fetch(`${fold}/v1/streams/0.${table}/documents/${kind}?min_seq=head&wait=20`);
  const { documents } = (await response.json()) as { documents: { id: string }[] };
  return documents.map(({ id }) => id);
}

test.each(['sqlite', 'postgres', 'dynamodb'] as const)(
  'ERA-1: on %s every fold follows a new erasure, and doctor names one of 0.13.0',
  async (store) => {
    await using site = await CallsSite.on(store, servers, released);
    const send = (table: string, body: object[]) => site.post('ingest', `/v1/ingest?table=${table}`, { body });
    const erase = async (table: string) =>
      expect((await fetch(`${site.urls.relay}/v1/streams/0.${table}`, { method: 'DELETE' })).status).toBe(200);
    const advice = async () => (await site.run('doctor')).stdout.match(/(?<=tidemark )erase .*--documents-only/g);
    site.writeTable({ partitions: 2 });
    for (const table of ['old', 'plain']) site.write(`tables/0/tables/${table}.json`, { ordered: true });
    const module = site.write('module.mjs', `export default { projections: [${SPENT}] };`);
    site.set({ FOLD_REDUCERS: module, FOLD_SWEEP_SECS: '10' });
    await site.start();
    for (const table of ['old', 'plain', 'calls']) await send(table, calls(10, 16));
    await untilPasses(async () => expect(await idsAt(site.urls.fold, 'old')).toHaveLength(6));
    await erase('old');

    await site.stop();
    site.build = current;
    await site.start();
    const second = await site.addReplica('fold-worker', {
      FOLD_NAME: 'second',
      FOLD_VIEWS: 'sqlite',
      TIDEMARK_DATA: site.path('second'),
      ...(store === 'sqlite' && { FOLD_SQLITE_FILE: site.path('data/relay.sqlite') }),
    });
    const everyFoldHas = async (expected: string[], table: string, kind?: string) => {
      for (const fold of [site.urls.fold, second.url])
        await untilPasses(async () => expect(await idsAt(fold, table, kind)).toEqual(expected));
    };
    await everyFoldHas(['c0', 'c1', 'c2'], 'plain', 'spent');
    await everyFoldHas(
      calls(10, 16).map(({ event_id }) => event_id),
      'calls',
    );
    await erase('plain');
    await erase('calls');
    await send('calls', calls(0, 2));
    await everyFoldHas([], 'plain', 'spent');
    await everyFoldHas([], 'plain');
    await everyFoldHas(['call-0', 'call-1'], 'calls');
    await site.expectTotal(2);

    expect(await idsAt(site.urls.fold, 'old')).toHaveLength(6);
    // With a module, doctor also reads the views.
    site.set({ AWS_ACCESS_KEY_ID: roleKey(['FoldWorker']) });
    const commands = await advice();
    expect(commands).toEqual(['erase --stream 0.old --documents-only']);
    await site.tidemark(...commands![0].split(' '));
    expect([await idsAt(site.urls.fold, 'old'), await advice()]).toEqual([[], null]);
  },
);
