/** Rolling updates of the module in FOLD_REDUCERS, on the built services. */
import { SIXTEENTH_RELEASE, roleKey } from '@tidemark/tools-services';
import type { Store } from '../model/model.ts';
import { CallsSite, calls } from '../partitions/job.ts';
import { untilPasses, untilReady } from '../testing/deployment.ts';
import type { Replica } from '../testing/fixture.ts';
import { buildRelease, current } from '../testing/release.ts';
import { type Servers, startServers } from '../testing/servers.ts';
import { buildServices } from '../testing/service-process.ts';
import { copyStores } from '../testing/stores.ts';

const like = expect.stringMatching;

jest.setTimeout(300_000);
let servers: Servers;
beforeAll(async () => {
  await buildServices();
  servers = await startServers();
});
afterAll(() => servers.stop());

/** Its state lists the rate of a package for each event, so it shows a lost event and a mix of rules. */
const PROJECTION = `projections: [{ kind: 'rated', table: 'calls', revision: 1, key: () => 'all',
  fold: (state) => (state ?? '') + RATE }]`;
/** Stores the rate in place of each record. Of a reducer's kinds, only that one is read across partitions. */
const REDUCER = `reducers: [{ domain: 'event', revision: 1, kinds: ['calls'], reduce: ({ seq, op }) => ({ kind: 'folded',
  changes: [{ effect: 'register', kind: 'calls', id: op.targetId, field: 'body', shape: 'register', member: '',
    rule: 'higher', value: '"' + RATE + '"', version: { rank: 0n, lamport: seq, site: 0n, seq } }] }) }]`;

const TOTALS = {
  per_customer: { by: ['customer'], sum: ['seconds'] },
  usage: { by: ['customer', { field: 'time', every: 'day' }], sum: ['seconds'] },
};

class RolloutSite {
  readonly site: CallsSite;
  sent = 0;
  readonly #members: string;

  static async on(store: Store, members = PROJECTION, table: object = { ordered: true }): Promise<RolloutSite> {
    const site = await CallsSite.on(store, servers);
    site.writeTable({ id_field: 'event_id', require_id: true, totals: TOTALS, ...table });
    await site.start(['relay', 'ingest']);
    return new RolloutSite(site, members);
  }

  constructor(site: CallsSite, members: string) {
    this.site = site;
    this.#members = members;
  }

  /** Makes it the module of the command, and of the workers that start from now on. Only its package differs. */
  useRate(rate: number): void {
    const { site } = this;
    site.write(`${rate}/node_modules/rates/package.json`, {
      name: 'rates',
      version: `${rate}.0.0`,
      type: 'module',
      main: 'index.js',
    });
    site.write(`${rate}/node_modules/rates/index.js`, `export const RATE = ${rate};`);
    const source = `import { RATE } from 'rates';\nexport default { ${this.#members} };`;
    site.set({ FOLD_REDUCERS: site.write(`${rate}/module.mjs`, source) });
  }

  /** Commands go to this worker from now on. */
  async deploy(rate: number): Promise<Replica> {
    this.useRate(rate);
    const worker = await this.site.launchOnNewPort('fold-worker');
    await untilReady(worker);
    return worker;
  }

  async send(count: number): Promise<void> {
    const events = calls(this.sent, (this.sent += count));
    await this.site.send(events.map((event) => ({ ...event, time: '2025-01-10T12:00:00Z' })));
    await untilPasses(async () =>
      expect(await this.site.get('relay', '/v1/intake?wait=5')).toMatchObject({ pending: 0 }),
    );
  }

  /** Returns the rate of the documents, after checking that they have one rate and every event that was sent. */
  async read({ url }: Replica): Promise<{ rate: number; warning: string | null }> {
    const kind = this.#members === REDUCER ? 'calls' : 'rated';
    const response = await fetch(`${url}/v1/streams/0.calls/documents/${kind}?limit=1000&min_seq=head&wait=55`);
    const body = (await response.json()) as { documents: { fields: { body: string } }[] };
    expect(body).toHaveProperty('documents');
    const rates = body.documents.map(({ fields }) => fields.body).join('');
    expect(rates).toBe(rates[0]!.repeat(this.sent));
    return { rate: Number(rates[0]), warning: response.headers.get('tidemark-warning') };
  }

  /** Sends events and reads them, until `work` has ended. */
  async underLoad<T>(worker: Replica, work: Promise<T>): Promise<T> {
    let isOver = false;
    const ended = work.finally(() => (isOver = true));
    while (!isOver) await this.send(1).then(() => this.read(worker));
    return ended;
  }

  async untilRate(worker: Replica, rate: number): Promise<void> {
    await untilPasses(async () => expect(await this.read(worker)).toEqual({ rate, warning: null }));
    await this.site.expectTotal(this.sent, '--wait');
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.site.remove();
  }
}

const EARLIER = like('of the earlier module');

test.each(['sqlite', 'postgres', 'dynamodb'] as const)(
  'FLD-12, PRJ-4: on %s, no read fails in a rolling update or its rollback, and a canary holds up nothing',
  async (store) => {
    await using rollout = await RolloutSite.on(store);
    const { site } = rollout;
    const first = await rollout.deploy(1);
    await rollout.send(30);
    await rollout.untilRate(first, 1);
    site.set({ AWS_ACCESS_KEY_ID: roleKey(['FoldWorker']) });
    const findings = async () => (await site.tidemark('doctor')).match(/^(?!ok)\w+ +fold .*/gm);
    expect(await findings()).toBeNull();
    rollout.useRate(2);
    expect(await findings()).toEqual([like(/^note .* rebuilds 1 stream with 30 ops: 0.calls \(30\)/)]);

    const canary = await rollout.underLoad(first, rollout.deploy(2));
    expect(await rollout.read(canary)).toEqual({ rate: 1, warning: EARLIER });
    expect(await site.tidemark('status')).toMatch(
      /rebuild of 0.calls is shown once the workers .* have stopped: \S+\n/,
    );
    expect((await findings())!.filter((line) => !line.startsWith('note'))).toEqual([]);
    await site.tidemark('query', 'calls', 'per_customer', '--strict');
    await site.tidemark('invoice', 'calls', 'usage', 'invoices', '--by=customer', '--month=2025-01', '--first');
    for (const { url } of [first, canary]) {
      const alerting = /^tidemark_fold_(oldest_seconds|mismatches|failed_projections)\b.* 0$/gm;
      await untilPasses(async () =>
        expect((await (await fetch(`${url}/metrics`)).text()).match(alerting)).toHaveLength(3),
      );
    }
    await rollout.underLoad(canary, first.process.stop());
    await rollout.untilRate(canary, 2);

    const again = await rollout.underLoad(canary, rollout.deploy(1));
    await rollout.underLoad(again, canary.process.stop());
    await rollout.untilRate(again, 1);
  },
);

test('FLD-12, PAR-4: a split table with a reducer follows a rolling update', async () => {
  await using rollout = await RolloutSite.on('postgres', REDUCER, { partitions: 4 });
  const first = await rollout.deploy(1);
  await rollout.send(40);
  await rollout.untilRate(first, 1);
  expect(await rollout.site.ends()).toMatchObject({ partitions: 4 });
  const next = await rollout.underLoad(first, rollout.deploy(2));
  expect(await rollout.read(next)).toEqual({ rate: 1, warning: EARLIER });
  await rollout.underLoad(next, first.process.stop());
  const hasSwitched = async () => expect(await rollout.site.tidemark('fold', 'streams')).not.toContain('built through');
  await rollout.underLoad(next, untilPasses(hasSwitched));
  await rollout.untilRate(next, 2);
});

test.each(['sqlite', 'dynamodb'] as const)(
  'LIF-14: on %s, a waiting build keeps no op that a restore lost',
  async (store) => {
    await using rollout = await RolloutSite.on(store);
    const { site } = rollout;
    await rollout.deploy(1);
    await rollout.send(10);
    const canary = await rollout.deploy(2);
    await rollout.read(canary);
    const putBack = await copyStores(site);
    await site.send(calls(1000, 1005));
    await untilPasses(async () => expect(await site.tidemark('fold', 'streams')).toContain('built through 15'));
    await site.stop();
    await site.tidemark('restore', ...(await putBack(true)));
    await site.start(['relay', 'ingest']);
    const old = await rollout.deploy(1);
    const next = await rollout.deploy(2);
    await rollout.send(3);
    for (const worker of [old, next]) await untilPasses(() => rollout.read(worker));
    await old.process.stop();
    await rollout.untilRate(next, 2);
  },
);

describe('PRJ-4, OPS-5: after 0.13.0, whose digest of a module omits packages', () => {
  async function foldWithRelease(rollout: RolloutSite, isCut: boolean): Promise<Replica> {
    const { site } = rollout;
    site.build = await buildRelease(SIXTEENTH_RELEASE);
    const old = await rollout.deploy(1);
    site.build = current;
    await rollout.send(30);
    await rollout.untilRate(old, 1);
    if (!isCut) return old;
    await site.stop(['relay']);
    const rules = [{ streams: ['0.calls'], age: '1s', then: 'delete' }];
    site.set({ RELAY_RETENTION_FILE: site.write('retention.json', { rules }), RELAY_RETENTION_SECS: '1' });
    await site.start(['relay']);
    await untilPasses(async () => expect(await site.ends()).toMatchObject({ floor: 29 }));
    return old;
  }

  test.each([
    ['a whole log is rebuilt once', { isCut: false, isSameCode: false }, 2],
    ['same-code spares that', { isCut: false, isSameCode: true }, 1],
    ['a cut log keeps its states', { isCut: true, isSameCode: false }, 1],
    ['a cut log keeps its states with same-code', { isCut: true, isSameCode: true }, 1],
  ])('%s', async (_, { isCut, isSameCode }, epoch) => {
    await using rollout = await RolloutSite.on('postgres');
    const { site } = rollout;
    site.set({ FOLD_SWEEP_SECS: '10' });
    const old = await foldWithRelease(rollout, isCut);
    if (isSameCode) site.set({ FOLD_SAME_CODE: (await site.tidemark('fold', 'same-code')).trim().split('=')[1] });
    const { stdout: findings } = await site.run('doctor');
    expect(findings.match(/with this FOLD_REDUCERS \w+/g)).toEqual(epoch === 1 ? null : [like('rebuilds')]);
    await old.process.stop();
    const next = await rollout.deploy(1);
    await rollout.send(1);
    await rollout.untilRate(next, 1);
    expect(await site.get('fold-worker', '/v1/streams/0.calls/watermark')).toMatchObject({ epoch, build: null });
    rollout.useRate(2);
    const forecast = isCut
      ? /warning .* refuses reads of 0.calls, because ops were deleted/
      : /note .* rebuilds 1 stream/;
    expect((await site.run('doctor')).stdout).toMatch(forecast);
  });
});
