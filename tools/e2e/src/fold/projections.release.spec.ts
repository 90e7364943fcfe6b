/** What an operator does with projections, on the built services. */
import { LAST_RELEASE } from '@tidemark/tools-services';
import { CallsSite, calls } from '../partitions/job.ts';
import { untilPasses } from '../testing/deployment.ts';
import { buildRelease } from '../testing/release.ts';
import { type Servers, startServers } from '../testing/servers.ts';
import { buildServices } from '../testing/service-process.ts';

const like = expect.stringContaining;

jest.setTimeout(300_000);
beforeAll(() => buildServices());

/** Sums the seconds of each customer, times a rate that the module imports. `slowMs` is spent on each event. */
function writeModule(site: CallsSite, name: string, { revision = 1, rate = '1', slowMs = 0 } = {}): string {
  site.write(`${name}/rate.mjs`, `export const RATE = ${rate};`);
  const fold = `(state, { data }) => {
    Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ${slowMs});
    return (state ?? 0) + RATE * data.seconds.valueOf();
  }`;
  const spent = `{ kind: 'spent', table: 'calls', revision: ${revision}, key: ({ data }) => data.customer, fold: ${fold} }`;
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
  expect(await stateOf('c1')).toMatch(/^409 .*"bad" \(seq 7\): TypeError: .* at module.mjs:4:\d+/);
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
});

test('PRJ-4, OPS-5: an edited import is refused or accepted, and after a removal the last release folds on', async () => {
  await using site = await CallsSite.on('sqlite');
  site.writeTable({ ordered: true });
  site.set({ FOLD_REDUCERS: writeModule(site, 'first') });
  await site.start();
  await site.send(calls(0, 6));
  const stateAt = (seq: number) => read(site.urls.fold, `c2?min_seq=${seq}&wait=55`);
  expect(await stateAt(6)).toBe(7);
  site.set({ FOLD_REDUCERS: writeModule(site, 'edited', { rate: '1 /* a comment */' }) });
  const setting = (await site.tidemark('fold', 'same-code')).trim();
  await restart(site, {});
  await site.send(calls(6, 9));
  expect(await stateAt(9)).toEqual(like(setting));
  await restart(site, { FOLD_SAME_CODE: setting.split('=')[1] });
  expect(await stateAt(9)).toBe(15);
  expect(await site.run('fold', 'remove', 'spent')).toMatchObject({ code: 1 });

  delete site.env.FOLD_REDUCERS;
  delete site.env.FOLD_SAME_CODE;
  await restart(site, {});
  expect(await site.tidemark('fold', 'remove', 'spent')).toContain('removed from 1 stream');
  await site.switchTo(await buildRelease(LAST_RELEASE));
  await site.send(calls(9, 12));
  await site.expectTotal(12, '--min-seq', '12');
  expect(await site.get('fold-worker', '/v1/streams/0.calls/watermark')).toMatchObject({ epoch: 1, build: null });
});

describe('with servers', () => {
  let servers: Servers;
  beforeAll(async () => void (servers = await startServers()));
  afterAll(() => servers.stop());

  test.each(['postgres', 'dynamodb'] as const)(
    'FLD-12: on %s, writes stay readable through a rolling update',
    async (store) => {
      await using site = await CallsSite.on(store, servers);
      site.writeTable({ ordered: true });
      site.set({ FOLD_REDUCERS: writeModule(site, 'first') });
      await site.start();
      await site.send(calls(0, 30));
      const [old, oldUrl] = [site.service('fold-worker'), site.urls.fold];
      let sent = 0;
      const ownWrite = async (worker: string) => {
        const op = await post(site, { event_id: `own-${++sent}`, customer: 'own', seconds: 1 });
        return read(worker, `own?min_op=${op}&wait=55`);
      };
      expect(await ownWrite(oldUrl)).toBe(1);

      const FOLD_REDUCERS = writeModule(site, 'second', { revision: 2, rate: '100', slowMs: 30 });
      const next = await site.launch('fold-worker', { FOLD_REDUCERS, FOLD_ADDR: '127.0.0.1:0' });
      const isReady = async () => (await fetch(`${next.url}/readyz`)).ok;
      const epochOf = async () =>
        (await site.get<{ epoch: number }>('fold-worker', '/v1/streams/0.calls/watermark')).epoch;
      for (let isOver = false; !isOver; isOver = await isReady()) {
        const state = await ownWrite(oldUrl);
        expect([sent, 100 * sent]).toContain(state);
      }
      expect(await epochOf()).toBe(2);
      for (const worker of [oldUrl, next.url, oldUrl]) expect(await ownWrite(worker)).toBe(100 * sent);
      await old.stop();
      expect(await ownWrite(next.url)).toBe(100 * sent);
    },
  );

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
