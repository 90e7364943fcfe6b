/**
 * Fold-workers in processes of their own divide the streams of one Postgres.
 * libs/fold/worker/work-sharing.spec.ts has the rules.
 */
import { until } from '@tidemark/kernel/testing';
import { someOps } from '@tidemark/op-store/testing';
import { LAST_RELEASE } from '@tidemark/tools-services';
import { serverTests } from '@tidemark/tools-services/testing';
import { ask, push } from '../testing/http.ts';
import { start, tidemarkLog } from '../testing/lifetime-drill.ts';
import { newDatabase, newFolder } from '../testing/lifetime-places.ts';
import { buildRelease } from '../testing/release.ts';
import { buildServices } from '../testing/service-process.ts';

const CASE_MS = 300_000;
const STREAMS = Array.from({ length: 24 }, (_, nth) => `notes-${nth}`);
const ROUND_OPS = 20;
let released: string;

beforeAll(async () => {
  [released] = await Promise.all([buildRelease(LAST_RELEASE), buildServices()]);
}, CASE_MS);

interface Worker {
  readonly url: string;
}

async function metricOf({ url }: Worker, name: string): Promise<number> {
  const text = await (await fetch(`${url}/metrics`)).text();
  return Number(new RegExp(`^tidemark_fold_${name}(?:\\{.*\\})? (\\S+)$`, 'm').exec(text)![1]);
}

const workOf = (workers: readonly Worker[]) => Promise.all(workers.map((one) => metricOf(one, 'reduced_ops_total')));

async function untilDivided(workers: readonly Worker[]): Promise<void> {
  for (const worker of workers) await until(async () => (await metricOf(worker, 'workers')) === workers.length);
}

serverTests('postgres')(
  'FLD-5, FLD-11: two and four workers divide the streams, take over after a kill, and stay right beside the last release',
  async ({ endpoint }) => {
    const addresses = { RELAY_ADDR: '127.0.0.1:0', FOLD_ADDR: '127.0.0.1:0' };
    const stores = {
      TIDEMARK_DATA: newFolder(),
      TIDEMARK_STORE: 'postgres',
      DATABASE_URL: await newDatabase(endpoint),
    };
    const env = { ...addresses, ...stores };
    const relay = await start('relay', env);
    const asked = await start('fold-worker', env);
    const workers = [asked];
    let head = 0;

    async function foldRound(): Promise<void> {
      const ops = someOps(ROUND_OPS, `from-${head}-`);
      head += ROUND_OPS;
      for (const stream of STREAMS) await push(relay.url, stream, ops);
      for (const stream of STREAMS) await ask(`${asked.url}/v1/streams/${stream}/watermark?min_seq=${head}&wait=55`);
    }

    for (const count of [2, 4]) {
      while (workers.length < count) workers.push(await start('fold-worker', env));
      await untilDivided(workers);
      const before = await workOf(workers);
      await foldRound();
      const work = (await workOf(workers)).map((ops, nth) => ops - before[nth]!);
      const all = STREAMS.length * ROUND_OPS;
      expect(work.reduce((sum, ops) => sum + ops)).toBeLessThanOrEqual(1.2 * all);
      expect(Math.max(...work)).toBeLessThanOrEqual((1.5 * all) / count);
    }

    await workers.pop()!.close();
    await foldRound();
    await untilDivided(workers);

    await start('fold-worker', env, released);
    await foldRound();
    expect(await tidemarkLog(env, 'verify', '--views')).toMatchObject({ code: 0 });
  },
  CASE_MS,
);
