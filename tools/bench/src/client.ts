// This client against that of release 6b108e1: 64 writers that share one, the reading of a page, and what the ids of
// its ops cost a large SQLite log. Linux only.
//   node tools/bench/src/client.ts [--quick] [pushes|pages|ids]...
import path from 'node:path';
import * as exact from '@tidemark/libs-client';
import * as plain from '@tidemark/libs-client/plain';
import { buildRelease } from '@tidemark/tools-e2e/release';
import { SECOND_RELEASE } from '@tidemark/tools-services';
import { idCosts } from './client/id-costs.ts';
import { pageCosts } from './client/page-costs.ts';
import { figure, machineLine, printJson, printMarkdown } from './measure/report.ts';
import { SHARED } from './peers/contender.ts';
import { Contest } from './peers/contest.ts';
import { relay } from './peers/tidemark.ts';

const PARTS = { pushes, pages, ids };
const isQuick = process.argv.includes('--quick');
const words = process.argv.slice(2).filter((word) => word !== '--quick');
if (!words.every((word) => word in PARTS)) {
  console.error('npm run bench -- client [--quick] [pushes|pages|ids]...\n\nExample: npm run bench -- client pushes');
  process.exit(words.includes('--help') ? 0 : 2);
}

interface Row {
  readonly title: string;
  readonly ours: number;
  readonly other: number;
  readonly goal: string;
}

const machine = machineLine();
const folder = path.join(await buildRelease(SECOND_RELEASE), 'client');
const releasedPlain = (await import(path.join(folder, 'plain.js'))) as typeof plain;
const releasedExact = (await import(path.join(folder, 'exact.js'))) as typeof exact;
const contest = new Contest().catchStrayErrors();
const rows: Row[] = [];
for (const [name, measure] of Object.entries(PARTS))
  if (words.length === 0 || words.includes(name)) rows.push(...(await measure()));

console.log(`\n${machine}`);
printMarkdown(
  [`Against the client of ${SECOND_RELEASE}`, 'This client', 'The other', 'Ratio', 'Goal'],
  rows.map(({ title, ours, other, goal }) => [title, figure(ours), figure(other), figure(ours / other), goal]),
);
contest.printFailures();
const ratios = new Map(rows.map(({ title, ours, other }) => [title, ours / other]));
printJson('client', ratios, [...ratios.values()][0] as number, contest.failures);
process.exit(contest.exitCode);

/** Each client has a relay of this build. A figure is NaN unless everything was read back after a kill. */
async function pushes(): Promise<Row[]> {
  await contest.start([
    ['this client', () => relay('embedded')],
    ['the released client', () => relay('embedded', { connectRelay: releasedPlain.connectRelay })],
  ]);
  await contest.inTurns(
    [SHARED],
    isQuick ? { rounds: 3, turnMs: 400, warmUp: 0.2 } : { rounds: 9, turnMs: 600, warmUp: 1 },
  );
  await contest.finish(1);
  for (const one of contest.contenders) contest.failIfDamaged(one);
  const rowOf = (title: string, of: 'rate' | 'clientUs' | 'serversUs', goal = ''): Row => {
    const [ours = NaN, other = NaN] = contest.contenders.map((one) => one.median(SHARED, of));
    return { title: `${SHARED.title}: ${title}`, ours: contest.failures.length === 0 ? ours : NaN, other, goal };
  };
  return [
    rowOf('pushes a second', 'rate', 'at least 3'),
    rowOf('µs of the client for a push', 'clientUs'),
    rowOf('µs of the relay for a push', 'serversUs'),
  ];
}

async function pages(): Promise<Row[]> {
  const rounds = isQuick ? 60 : 400;
  const [ours, other] = await pageCosts([plain, releasedPlain], 0, rounds);
  const [oursExact, otherExact] = await pageCosts([exact, releasedExact], 0n, rounds);
  return [
    { title: 'reading a page: µs for an op', ours: ours!, other: other!, goal: 'at most 0.5' },
    { title: 'the same with the exact client', ours: oursExact!, other: otherExact!, goal: 'at most 0.5' },
  ];
}

async function ids(): Promise<Row[]> {
  const [size, rounds] = isQuick ? [100_000, 1] : [3_000_000, 7];
  const { counted, timed, random } = await idCosts(plain.writer, releasedPlain.writer, size, rounds);
  const title = `SQLite at ${size.toLocaleString('en')} ops: µs for an op`;
  return [
    { title, ours: timed, other: random, goal: '' },
    { title: 'the same against ids of a counter', ours: timed, other: counted, goal: 'at most 1.3' },
  ];
}
