/** What an operator does with projections, on the built services. */
import { DatabaseSync } from 'node:sqlite';
import { FIFTEENTH_RELEASE } from '@tidemark/tools-services';
import { CallsSite, calls } from '../partitions/job.ts';
import { untilPasses } from '../testing/deployment.ts';
import { buildRelease } from '../testing/release.ts';
import { type Servers, startServers } from '../testing/servers.ts';
import { buildServices } from '../testing/service-process.ts';

const like = expect.stringContaining;

jest.setTimeout(300_000);
beforeAll(() => buildServices());

/** Sums the seconds of each customer, times a rate that the module imports. */
function writeModule(site: CallsSite, name: string, rate = '1'): string {
  site.write(`${name}/rate.mjs`, `export const RATE = ${rate};`);
  const fold = `(state, { data }) => {
    return (state ?? 0) + RATE * data.seconds.valueOf();
  }`;
  const spent = `{ kind: 'spent', table: 'calls', key: ({ data }) => data.customer, fold: ${fold} }`;
  return site.write(
    `${name}/module.mjs`,
    `import { RATE } from './rate.mjs';\nexport default { projections: [${spent}] };`,
  );
}

/** Posts one event, and returns its op id. */
async function post(site: CallsSite, call: object): Promise<string> {
  const response = await site.fetch('ingest', '/v1/ingest?table=calls', { body: call });
  expect([response.status, await response.text()]).toEqual([200, expect.anything()]);
  return response.headers.get('tidemark-op')!;
}

/** Returns the state, or the status with the error. */
async function read(worker: string, place: string): Promise<unknown> {
  const response = await fetch(`${worker}/v1/streams/0.calls/documents/spent/${place}`);
  const { fields, error } = (await response.json()) as { fields?: { body: unknown }; error?: string };
  return fields?.body ?? `${response.status} ${error}`;
}

async function restart(site: CallsSite, settings: NodeJS.ProcessEnv): Promise<void> {
  await site.stop(['fold-worker']);
  site.set(settings);
  await site.start(['fold-worker']);
}

test('PRJ-3: a failed key shows everywhere, and a void ends that, in a table without totals', async () => {
  await using site = await CallsSite.on('sqlite');
  await site.tidemark('table', 'add', 'calls');
  site.set({ FOLD_REDUCERS: writeModule(site, 'first') });
  await site.start();
  await site.send([...calls(0, 6), { event_id: 'bad', customer: 'c1', flaw: 'no seconds' }]);
  const stateOf = (key: string) => read(site.urls.fold, `${key}?min_seq=7&wait=55`);
  expect(await stateOf('c2')).toMatch(/^409 .* tidemark table ordered calls on/);
  await site.tidemark('table', 'ordered', 'calls', 'on');
  await untilPasses(async () => expect(await stateOf('c2')).toBe(7));
  expect(await stateOf('c1')).toMatch(/^409 .*"bad" \(seq 7\): TypeError: .* at module.mjs:3:\d+/);
  expect(await site.get('fold-worker', '/readyz')).toMatchObject({ warnings: [like('spent of 0.calls has failed')] });
  expect(await (await site.fetch('fold-worker', '/metrics')).text()).toMatch(/^tidemark_fold_failed_projections.* 1$/m);
  expect((await site.run('status')).stdout.match(/spent of 0.calls has failed/g)).toHaveLength(1);
  expect(await site.run('doctor')).toMatchObject({ code: 1, stdout: like('spent of 0.calls has failed') });
  expect(await site.tidemark('documents', '0.calls', '(failed) spent')).toContain('TypeError');
  expect(await site.run('documents', '0.calls', 'spent')).toMatchObject({ code: 1, stderr: like('"c1"') });
  const skipping = await site.run('documents', '0.calls', 'spent', '--skip-failed');
  expect(skipping).toMatchObject({ code: 0, stdout: like('c2'), stderr: like('"c1"') });
  await site.tidemark('table', 'void', 'calls', '--where', '{"flaw":"no seconds"}', '--reason', 'test', '--yes');
  await untilPasses(async () => expect(await stateOf('c1')).toBe(5));
  await site.tidemark('log', 'verify', '--views');
  await site.tidemark('table', 'ordered', 'calls', 'off');
  expect(await site.run('table', 'partition', 'calls', '2', '--yes')).toMatchObject({
    stderr: like('a projection needs'),
  });
  await restart(site, { FOLD_REDUCERS: '' });
  await site.tidemark('fold', 'remove', 'spent');
  await site.tidemark('table', 'partition', 'calls', '2', '--yes');
  let sent = 6;
  await untilPasses(async () => {
    await site.send(calls(sent, ++sent));
    expect(await site.ends()).toHaveProperty('partitions', 2);
  });
  await restart(site, { FOLD_REDUCERS: writeModule(site, 'first') });
  await untilPasses(async () =>
    expect(await site.run('doctor')).toMatchObject({ code: 1, stdout: like('refused, because "0.calls" is split') }),
  );
});

test('PRJ-4, OPS-5: same-code spares the rebuild of an edited import, and after a removal 0.12.0 folds on', async () => {
  await using site = await CallsSite.on('sqlite');
  site.writeTable({ ordered: true });
  site.set({ FOLD_REDUCERS: writeModule(site, 'first') });
  await site.start();
  await site.send(calls(0, 6));
  const stateAt = (seq: number) => read(site.urls.fold, `c2?min_seq=${seq}&wait=55`);
  expect(await stateAt(6)).toBe(7);
  site.set({ FOLD_REDUCERS: writeModule(site, 'edited', '1 /* a comment */') });
  const setting = (await site.tidemark('fold', 'same-code')).trim();
  await restart(site, { FOLD_SAME_CODE: setting.split('=')[1] });
  await site.send(calls(6, 9));
  expect(await stateAt(9)).toBe(15);
  expect(await site.run('fold', 'remove', 'spent')).toMatchObject({ code: 1 });

  delete site.env.FOLD_REDUCERS;
  delete site.env.FOLD_SAME_CODE;
  await restart(site, {});
  await site.send(calls(9, 12));
  await site.expectTotal(12, '--min-seq', '12');
  await site.stop(['fold-worker']);
  using views = new DatabaseSync(site.path('data/views.sqlite'));
  // Only a restore after a deletion would write the second note.
  views.exec(`UPDATE marks SET revisions = replace(revisions, '["(paused)","9"]', '["(paused)","9"],["(lost)","6"]')`);
  const notes = () => JSON.stringify(views.prepare('SELECT revisions FROM marks').all()).match(/\((paused|lost)\)/g);

  const [current, last] = [site.build, await buildRelease(FIFTEENTH_RELEASE)];
  await site.switchTo(last);
  await site.send(calls(12, 15));
  await untilPasses(async () => expect(await site.tidemark('fold', 'status')).toMatch(/0\.calls.*others/));
  expect((await site.fetch('fold-worker', '/v1/streams/0.calls/totals/per_customer?min_seq=15')).status).toBe(504);
  await site.expectTotal(12);
  expect(notes()).toEqual(['(paused)', '(lost)']);

  await site.switchTo(current);
  expect(await site.tidemark('fold', 'remove', 'spent')).toContain('removed from 1 stream');
  await site.switchTo(last);
  await site.send(calls(15, 18));
  await site.expectTotal(18, '--min-seq', '18');
  expect(await site.get('fold-worker', '/v1/streams/0.calls/watermark')).toMatchObject({ epoch: 1, build: null });
  expect(notes()).toBeNull();
});

describe('with servers', () => {
  let servers: Servers;
  beforeAll(async () => void (servers = await startServers()));
  afterAll(() => servers.stop());

  test('PRJ-4: with FOLD_SAME_CODE, a rolling update adds a projection beside a reducer in code', async () => {
    await using site = await CallsSite.on('postgres', servers);
    site.writeTable({ ordered: true });
    const reducers = `[{ domain: 'event', revision: 1, reduce: ({ seq, op }) => ({ kind: 'folded', changes: [{
      effect: 'register', kind: 'last', id: 'call', field: 'body', shape: 'register', member: '', rule: 'higher',
      value: op.value, version: { rank: 0n, lamport: seq, site: 0n, seq } }] }) }]`;
    site.set({ FOLD_REDUCERS: site.write('first.mjs', `export default { reducers: ${reducers} };`) });
    await site.start();
    let sent = 0;
    const lastCall = async (worker: string) => {
      const op = await post(site, { event_id: `own-${++sent}`, customer: 'own', seconds: sent });
      const response = await fetch(`${worker}/v1/streams/0.calls/documents/last/call?min_op=${op}&wait=55`);
      expect(await response.json()).toMatchObject({ fields: { body: { seconds: sent } } });
    };
    const [old, oldUrl] = [site.service('fold-worker'), site.urls.fold];
    await lastCall(oldUrl);
    const spent = `{ kind: 'spent', table: 'calls', revision: 1, key: () => 'all', fold: (state) => (state ?? 0) + 1 }`;
    const source = `export default { reducers: ${reducers}, projections: [${spent}] };`;
    site.set({ FOLD_REDUCERS: site.write('second.mjs', source) });
    const [, FOLD_SAME_CODE] = (await site.tidemark('fold', 'same-code')).trim().split('=');
    const next = await site.addReplica('fold-worker', { FOLD_SAME_CODE });
    for (let round = 0; round < 5; round++) for (const worker of [oldUrl, next.url]) await lastCall(worker);
    await old.stop();
    await lastCall(next.url);
    expect(await read(next.url, `all?min_seq=${sent}&wait=55`)).toBe(sent);
  });

  test.each(['sqlite', 'postgres'] as const)('FLD-8: on %s, a filter finds states by their index', async (store) => {
    await using site = await CallsSite.on(store, servers);
    site.writeTable({ ordered: true });
    const line = `{ kind: 'line', table: 'calls', revision: 1, key: ({ data }) => data.lines,
      fold: (state, { data }) => (data.status ? { status: data.status } : null) }`;
    const source = `export default { projections: [${line}], indexes: [{ kind: 'line', field: 'status' }] };`;
    site.set({ FOLD_REDUCERS: site.write('module.mjs', source) });
    await site.start();
    await site.service('fold-worker').logs(({ message }) => message === 'indexes are ready');
    // Without the index, the first page would end among these 6,000 states.
    for (const letter of 'abcdef')
      await post(site, {
        event_id: letter,
        status: 'idle',
        lines: Array.from({ length: 1000 }, (_, nth) => letter + nth),
      });
    const busyAfter = async (event: object) => {
      const query = new URLSearchParams({ where: '{"status":"busy"}', min_op: await post(site, event), wait: '55' });
      const route = `/v1/streams/0.calls/documents/line?${query}`;
      return (await site.get<{ documents: { id: string }[] }>('fold-worker', route)).documents.map(({ id }) => id);
    };
    expect(await busyAfter({ event_id: 1, status: 'busy', lines: ['x', 'y', 'z'] })).toEqual(['x', 'y', 'z']);
    expect(await busyAfter({ event_id: 2, status: 'idle', lines: ['x'] })).toEqual(['y', 'z']);
    expect(await busyAfter({ event_id: 3, lines: ['y'] })).toEqual(['z']);
  });

  test('PRJ-3: on DynamoDB, a full document is refused until its parked op is dropped', async () => {
    await using site = await CallsSite.on('dynamodb', servers);
    site.writeTable();
    const writes = [{ kind: 'pile', id: '{target_id}', add: { items: '{value}' } }];
    const piles = { revision: 0, documents: { pile: { items: 'list' } }, ops: [{ when: {}, writes }] };
    site.set({ FOLD_REDUCERS: site.write('reducers.json', { version: 1, domains: { piles } }) });
    await site.start(['relay', 'fold-worker']);
    const op = {
      envelope_version: 1,
      site: 1,
      domain: 'piles',
      target_kind: '',
      target_id: 'a',
      field: '',
      op_type: '',
    };
    const statusAfter = async (nth: number) => {
      const more = { op_id: `op-${nth}`, lamport: nth, value: 'x'.repeat(150_000), author: '', wall_clock: '' };
      await site.post('relay', '/streams/s/ops', { body: { ops: [{ ...op, ...more }] } });
      return (await site.fetch('fold-worker', `/v1/streams/s/documents/pile/a?min_seq=${nth}&wait=55`)).status;
    };
    expect([await statusAfter(1), await statusAfter(2), await statusAfter(3)]).toEqual([200, 200, 409]);
    await site.tidemark('fold', 'drop', 's', '3');
    expect((await site.fetch('fold-worker', '/v1/streams/s/documents/pile/a')).status).toBe(200);
  });
});
