import { parseArgs } from 'node:util';
import { LAST_RELEASE } from '@tidemark/tools-services';
import { buildRelease } from '../testing/release.ts';
import { buildServices } from '../testing/service-process.ts';
import { ACTIONS } from './actions.ts';
import { BILLING, GENERAL, PEOPLE, PROJECTIONS, type Sequence, type Suite, runSequence } from './sequence.ts';
import { startServers } from '../testing/servers.ts';

const USAGE = `Runs random sequences of user and operator actions on real services, and compares all reads with a model.

usage: npm run test:model -- [--billing | --projections | --forget] [--action NAME]... [--seed N]...
                            [--seeds N | --minutes N] [--steps N] [--jobs N] [--no-shrink]

  --billing     send usage with mishaps, and judge its invoices by what the sender knows
  --projections give the fold-worker projections, and also compare their states
  --forget      add a table of people, some of whom are forgotten
  --action NAME draw only the actions that are named
  --seed N      the sequence to run, or the first of --seeds and --minutes (default 1)
  --seeds N     how many consecutive seeds
  --minutes N   start further seeds for so long
  --steps N     the most actions in a sequence (default 50, and 30 with --billing)
  --jobs N      sequences at the same time (default 3); they mostly wait for leases and retention
  --no-shrink   print a failure as it is, instead of searching for its shortest form

examples:
  npm run test:model -- --seed 7
  npm run test:model -- --billing --action restore --action invoice
  npm run test:model -- --seed 1000 --minutes 60 --no-shrink`;

const [text, flag] = [{ type: 'string' }, { type: 'boolean' }] as const;
const { values } = parseArgs({
  options: {
    billing: flag,
    projections: flag,
    forget: flag,
    action: { ...text, multiple: true },
    seed: { ...text, multiple: true },
    seeds: text,
    minutes: text,
    steps: text,
    jobs: text,
    'no-shrink': flag,
    help: flag,
  },
});

function whole(given: string): number {
  if (/^[1-9]\d*$/.test(given)) return Number(given);
  throw new Error(`${given} is not a number above 0; see --help`);
}

function* seedsToRun(): Generator<number> {
  const given = (values.seed ?? ['1']).map(whole);
  const endMs = values.minutes === undefined ? 0 : Date.now() + 60_000 * whole(values.minutes);
  yield* given;
  for (let nth = 1; nth < whole(values.seeds ?? '1') || Date.now() < endMs; nth++) yield given.at(-1)! + nth;
}

function chooseSuite(): Suite {
  const chosen = [values.billing && BILLING, values.projections && PROJECTIONS, values.forget && PEOPLE].filter(
    Boolean,
  );
  if (chosen.length > 1) throw new Error('give only one of --billing, --projections and --forget');
  const suite = chosen[0] || GENERAL;
  const known = Object.keys(suite.actions);
  const names = values.action ?? known;
  const unknown = names.find((name) => !known.includes(name));
  if (unknown !== undefined) throw new Error(`there is no action "${unknown}"; choose from: ${known.join(', ')}`);
  const actions = Object.entries(suite.actions).filter(([name]) => names.includes(name));
  return { ...suite, actions: Object.fromEntries(actions) };
}

function invoiceLine(sequences: readonly Sequence[]): string {
  const sumOf = (key: keyof Sequence['invoices']) => sequences.reduce((sum, { invoices }) => sum + invoices[key], 0);
  return `invoices: ${sumOf('passed')} at once, ${sumOf('accepted')} with --accept`;
}

/** A second split and a second upgrade. */
const IMPOSSIBLE_PAIRS = 2;

/** For each action, in how many passing sequences each other one came later. */
function pairLines(passed: readonly Sequence[]): string[] {
  const names = Object.keys(ACTIONS);
  const counts = names.map((first) =>
    names.map(
      (later) =>
        passed.filter(({ actions }) => actions.includes(first) && actions.indexOf(first) < actions.lastIndexOf(later))
          .length,
    ),
  );
  const adjacent = new Set(
    passed.flatMap(({ actions }) => actions.slice(1).map((name, at) => `${actions[at]} ${name}`)),
  );
  const row = (label: string, cells: readonly number[]) =>
    label.padEnd(32) + cells.map((cell) => String(cell || '.').padStart(4)).join('');
  return [
    row(
      'first \\ later',
      names.map((_, at) => at + 1),
    ),
    ...names.map((name, at) => row(`${String(at + 1).padStart(2)} ${name}`, counts[at]!)),
    `ordered pairs: ${counts.flat().filter(Boolean).length} of ${names.length ** 2 - IMPOSSIBLE_PAIRS} possible, ${adjacent.size} with no action between`,
  ];
}

async function main(): Promise<number> {
  const stepsMax = whole(values.steps ?? (values.billing ? '30' : '50'));
  const given = { stepsMax, shrinks: !values['no-shrink'], report: console.log };
  const suite = chooseSuite();
  const [released] = await Promise.all([buildRelease(LAST_RELEASE), buildServices()]);
  const [seeds, all] = [seedsToRun(), [] as Sequence[]];
  const job = async (): Promise<void> => {
    for (const seed of seeds) {
      const [startMs, servers] = [Date.now(), await startServers()];
      const one = await runSequence(seed, { ...given, suite, servers, released }).finally(servers.stop);
      all.push(one);
      console.log(
        `${one.failure ? 'FAIL' : 'ok  '} ${one.title} (${Math.round((Date.now() - startMs) / 1000)} s): ${one.actions.join(', ')}`,
      );
      if (one.failure !== null) console.log(`${one.failure}\n`);
    }
  };
  await Promise.all(Array.from({ length: whole(values.jobs ?? '3') }, job));
  const passed = all.filter(({ failure }) => failure === null);
  const coverage = values.billing ? [invoiceLine(passed)] : values.projections ? [] : pairLines(passed);
  console.log(['', ...coverage, `${passed.length} passed, ${all.length - passed.length} failed`].join('\n'));
  return passed.length === all.length ? 0 : 1;
}

if (values.help) console.log(USAGE);
else process.exitCode = await main();
