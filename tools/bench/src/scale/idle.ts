// Compares a quiet Postgres for one tenant and for 1,000 tenants with 100,000 streams. One pass of each periodic scan
// in ten minutes adds about 10 statements a second at the larger size (calculated). Postgres counts them, without
// `BEGIN`, `SET` and `COMMIT`.
import { setTimeout as sleep } from 'node:timers/promises';
import type { Server } from '@tidemark/tools-services';
import { median } from '../measure/median.ts';
import { figure, printMarkdown } from '../measure/report.ts';
import { APPS, Deployment } from './deployment.ts';
import type { Run } from './figures.ts';
import { runRetention } from './pages.ts';

/** Retention, the sweep and the report to retention each run at the start, and then once in this time. */
const PERIOD_SECS = 600;

const SLOWEST_SHOWN = 6;

const FULL = {
  tenants: 1000,
  streams: 100_000,
  startSecs: 30,
  idleSecs: 60,
  pushes: 500,
  starts: 3,
  pushesAfterStart: 150,
};
const QUICK = { tenants: 50, streams: 3000, startSecs: 3, idleSecs: 3, pushes: 30, starts: 1, pushesAfterStart: 20 };

type Pair<T> = [small: T, large: T];

/**
 * Two deployments with two replicas of each service and a retention rule: one nearly empty, one with much that is idle.
 */
export async function idle({ postgres, figures, isQuick }: Run): Promise<void> {
  const size = isQuick ? QUICK : FULL;
  const both: Pair<Deployment> = await Promise.all([
    prepare(postgres, 'small', 1, 0),
    prepare(postgres, 'large', size.tenants, size.streams),
  ]);
  const ofBoth = <T>(read: (one: Deployment) => Promise<T>) => Promise.all([read(both[0]), read(both[1])]);
  const counts = () => ofBoth(({ database }) => database.statements());

  const stopped = await counts();
  await ofBoth(startAll);
  await sleep(1000 * size.startSecs);
  const started = await counts();
  await sleep(1000 * size.idleSecs);
  const quiet = (await counts()).map((count, nth) => (count - started[nth]!) / size.idleSecs);
  const ofStart = started.map((count, nth) => count - stopped[nth]!);
  const mean = quiet.map((rate, nth) => (ofStart[nth]! + rate * (PERIOD_SECS - size.startSecs)) / PERIOD_SECS);

  const running: Pair<number[]> = [[], []];
  for (let turn = 0; turn < size.pushes; turn++)
    for (const [nth, one] of both.entries()) running[nth]!.push(await one.pushToDocument(turn));
  const afterStart: Pair<number[]> = [[], []];
  for (let round = 0; round < size.starts; round++)
    for (const [nth, one] of both.entries()) {
      // Only one of them runs, so that the work of its start does not slow down the other.
      await ofBoth((each) => each.stop(...APPS));
      await startAll(one);
      for (let turn = 0; turn < size.pushesAfterStart; turn++) afterStart[nth]!.push(await one.pushToDocument(turn));
    }
  await ofBoth((one) => one.verifyAndEnd());

  const row = (what: string, pair: readonly number[]) => [what, ...pair.map(figure)];
  printMarkdown(
    ['Two replicas of each service', 'One tenant', `${figure(size.tenants)} tenants, ${figure(size.streams)} streams`],
    [
      row(`Statements of the start and its first ${size.startSecs} seconds`, ofStart),
      row(`Statements a second in the next ${size.idleSecs} seconds`, quiet),
      row('Statements a second over ten minutes, calculated from both', mean),
      row('Push to document, median, ms', running.map(median)),
      row('Push to document, p99, ms', running.map(p99)),
      row('The same right after a start, median, ms', afterStart.map(median)),
      row('The same right after a start, p99, ms', afterStart.map(p99)),
    ],
  );
  const slowest = [...afterStart[1].entries()].sort(([, a], [, b]) => b - a).slice(0, SLOWEST_SHOWN);
  const shown = slowest.map(([at, ms]) => `push ${(at % size.pushesAfterStart) + 1}: ${figure(ms)} ms`);
  console.log(`\nThe slowest after a start of the large one: ${shown.join(', ')}.`);
  const ratio = ([small, large]: readonly number[]) => large! / small!;
  figures.add('Idle statements a second, large / small', ratio(quiet));
  figures.add('The same over ten minutes, with the start and its periodic work', ratio(mean));
  figures.add('Push to document, p99, large / ten streams', ratio(running.map(p99)));
  figures.add('The same right after a start', ratio(afterStart.map(p99)));
}

/** Stopped, as after its first retention run. The part `pages` measures that run. */
async function prepare(postgres: Server, name: string, tenants: number, streams: number): Promise<Deployment> {
  const deployment = await Deployment.start(postgres, name, tenants);
  await deployment.stop(...APPS);
  await runRetention(deployment);
  await deployment.addIdleStreams(streams);
  await deployment.copyLifetime(streams);
  await deployment.database.run('VACUUM ANALYZE');
  return deployment;
}

async function startAll(deployment: Deployment): Promise<void> {
  await Promise.all(APPS.map((app) => deployment.add(app, 2, app === 'relay' ? deployment.retention : {})));
}

function p99(times: readonly number[]): number {
  return times.toSorted((a, b) => a - b)[Math.ceil(0.99 * times.length) - 1]!;
}
