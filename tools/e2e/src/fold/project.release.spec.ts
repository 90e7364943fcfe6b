/** `tidemark fold project` with real modules, and the hard limit of the billing guide, on the built services. */
import { mkdirSync } from 'node:fs';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { CallsSite, calls } from '../partitions/job.ts';
import { untilPasses } from '../testing/deployment.ts';
import { root } from '../testing/root.ts';
import { buildServices } from '../testing/service-process.ts';

const like = expect.stringContaining;
const KEYED = { partitions: 4, partition_key: 'customer' };

jest.setTimeout(300_000);
beforeAll(() => buildServices());

/** `step` runs in `fold` before it adds the event to the state. */
function useModule(site: CallsSite, step = ''): void {
  const source = `const seen = new Map(); export default { projections: [{
    kind: 'trail', table: 'calls', key: ({ data }) => data.customer,
    fold(state, { data, seq }) { ${step}; return [...(state ?? []), [data.seconds, seq, Date.now()]]; },
  }] };`;
  site.set({ FOLD_REDUCERS: site.write('module.mjs', source) });
}

const linesOf = (text: string) => text.split('\n').flatMap((line) => (line === '' ? [] : [JSON.parse(line)]));

async function readServed(site: CallsSite): Promise<object[]> {
  const documents = linesOf(await site.tidemark('documents', '0.calls', 'trail', '--json', '--wait'));
  return documents.map(({ id, fields }) => ({ key: id, state: fields.body }));
}

test('it equals the worker with partitions, a void and archived ops, and needs only the permission read', async () => {
  await using site = await CallsSite.on('sqlite');
  site.writeTable(KEYED);
  useModule(site);
  await site.start();
  await site.importCalls(60);
  const voided = { where: { seconds: 7 }, reason: 'a test', arrived_to: new Date().toISOString() };
  site.writeTable({ ...KEYED, revision: 2, void: [voided] });
  await untilPasses(async () => expect(JSON.stringify(await readServed(site))).not.toContain('[7,'));
  const served = await readServed(site);

  await site.stop(['relay']);
  mkdirSync(site.path('archive'));
  site.set({
    TIDEMARK_ARCHIVE: pathToFileURL(site.path('archive')).href,
    RELAY_RETENTION_FILE: site.write('retention.json', { rules: [{ streams: ['0.calls'], age: '1s' }] }),
    RELAY_RETENTION_SECS: '1',
  });
  await site.start(['relay']);
  await untilPasses(async () => {
    const { streams } = await site.get<{ streams: { floor: number }[] }>('relay', '/v1/log/readers');
    expect(streams.some(({ floor }) => floor > 0)).toBe(true);
  });

  const addToken = async (actions: string): Promise<string> => {
    const options = ['--file', 'tokens.json', '--name', actions.replace(',', '-'), '--tenants', '0', '--json'];
    return JSON.parse(await site.tidemark('token', 'add', ...options, '--actions', actions)).token;
  };
  const [reader, observer] = [await addToken('read'), await addToken('read,observe')];
  await site.stop();
  site.set({ TIDEMARK_AUTH: 'tokens', TIDEMARK_TOKENS_FILE: site.path('tokens.json') });
  await site.start();
  site.set({ TIDEMARK_TOKEN: reader });
  expect(linesOf(await site.tidemark('fold', 'project', 'calls', 'trail'))).toEqual(served);
  const { state } = linesOf(await site.tidemark('fold', 'project', 'calls', 'trail', 'c1')).at(-1);
  expect(served).toContainEqual({ key: 'c1', state });
  site.set({ TIDEMARK_TOKEN: observer });
  expect(linesOf(await site.tidemark('fold', 'project', 'calls', 'trail', '--wait'))).toEqual(served);
});

test('an edit that logs, keeps data in a variable, or never ends, prints no wrong state', async () => {
  await using site = await CallsSite.on('sqlite');
  site.writeTable({ ordered: true });
  useModule(site);
  await site.start();
  await site.send(calls(0, 3));
  const served = await readServed(site);
  const project = async (...key: string[]) => {
    const { stdout, ...ended } = await site.run('fold', 'project', 'calls', 'trail', ...key);
    return { ...ended, lines: linesOf(stdout) };
  };
  expect(await project()).toMatchObject({ code: 0, lines: served, stderr: like('which is the deployed module') });

  useModule(site, 'console.log("folding")');
  expect(await project()).toMatchObject({ code: 0, lines: served, stderr: like('which is not the deployed module') });

  useModule(site, 'if (data.customer === "c0") seen.set("rate", 5); else data.seconds *= seen.get("rate") ?? 0');
  const impure = like('the key "c1" of trail lacks the event "call-1" (seq 2): the result depends on earlier calls');
  expect(await project()).toMatchObject({ code: 1, lines: [served[0]], stderr: impure });
  expect(await project('c1')).toMatchObject({ code: 1, lines: [], stderr: impure });

  useModule(site, 'while (data.customer === "c1");');
  expect(await project()).toMatchObject({ code: 1, lines: [served[0], served[2]], stderr: like('endless loop') });
});

test('the hard limit of the billing guide serves exactly the paid requests of concurrent callers', async () => {
  await using site = await CallsSite.on('sqlite');
  site.saveTable('credits', { ordered: true });
  site.set({ FOLD_REDUCERS: path.join(root, 'docs/examples/hard-limit.mts') });
  await site.start();
  async function isServed(id: string, cents: number): Promise<boolean> {
    const body = { event_id: id, customer: 'ada', cents };
    const op = (await site.fetch('ingest', '/v1/ingest?table=credits', { body })).headers.get('tidemark-op');
    const route = `/v1/streams/0.credits/documents/verdict/ada%2F${id}?min_op=${op}&wait=55`;
    return (await site.get<{ fields: { body: { served: boolean } } }>('fold-worker', route)).fields.body.served;
  }

  await isServed('top-up', 300);
  const callers = Array.from({ length: 10 }, async (_, caller) => {
    const verdicts: boolean[] = [];
    for (let call = 0; call < 6; call++) verdicts.push(await isServed(`r${caller}-${call}`, -10));
    return verdicts;
  });
  const verdicts = await Promise.all(callers);
  expect(verdicts.flat().filter(Boolean)).toHaveLength(30);
  // A retry gets the verdict of its first attempt.
  await isServed('second-top-up', 300);
  for (const [call, verdict] of verdicts[0]!.entries()) expect(await isServed(`r0-${call}`, -10)).toBe(verdict);
});
