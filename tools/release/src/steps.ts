/** The steps of a release. Those that find faults in the product come first, because a fix outdates the others. */
import path from 'node:path';
import { CONTAINER_GUIDES, DEBIAN_SUITES, LAST_RELEASE, POSTGRES_VERSIONS } from '@tidemark/tools-services';
import { FOLD_CASES, LIFETIME_CASES, randomCases } from '@tidemark/tools-sim';

export interface Step {
  /** The name of its part, followed by a slash and more if the part has several steps. */
  readonly name: string;
  /** It should take at most 20 minutes on two cores. */
  readonly command: readonly string[];
  /** The changes that outdate its result: of any file, of the minor version, or of the product and these files. */
  readonly inputs: 'all files' | 'minor version' | Inputs;
  readonly needs?: readonly Prerequisite[];
  /** It uses one core, and does not depend on timing. */
  readonly isParallel?: boolean;
  /** It skips tests on purpose. */
  readonly maySkip?: boolean;
  /** The step runs again if this file is missing, or was built from other files. */
  readonly output?: string;
}

export interface Inputs {
  readonly specs?: readonly string[];
  /** Folders in `tools`, besides those of the specs. */
  readonly tools?: readonly string[];
  /** Pages of the manual, besides those that the specs name. */
  readonly pages?: readonly string[] | 'all';
}

export type Prerequisite = 'docker' | 'cluster' | 'ports';

interface Part {
  readonly about: string;
  /** `specs` has the paths of all spec files. The names of the steps lack that of the part. */
  readonly steps: (specs: readonly string[]) => Step[];
}

/** All other `*.release.spec.ts` belong to `variations`, so that none is forgotten. */
const RELEASE_SPECS = {
  clusters: /cluster\.release/,
  takeover: /\/e2e\/src\/takeover\/.*\.release\./,
  alerts: /\/e2e\/src\/monitoring\/.*\.release\./,
  installs: /\/e2e\/src\/packaging\/.*\.release\./,
  moto: /\/moto\.release\./,
  nats: /\/lost-nats\.release\./,
};
/** All other `*.long.spec.ts` belong to `long`. */
const LONG_SPECS = { simulator: /^tools\/sim\/.*\.long\./, model: /\/e2e\/src\/model\/.*\.long\./ };
/** These take a step each, instead of sharing one with their folder. */
const SLOW_SPECS = /\/(every-release\.release|crash\.long)\./;
/** The adapter, and the services from ingest to documents and totals. */
const ON_EVERY_NATS = /\/broker\/jetstream\/|\/queue\/(nats|lost-queue)|\/whole-way\./;
/** The conformance cases of all ports, and the tests of SQL that differs between versions. */
const ON_EVERY_POSTGRES = /\/postgres\/(conformance|copies|connection|plans)\.|\/lifetime-stores\.all|\/views\/scan\./;
const DATABASE_CONFORMANCE = /\/(dynamodb|dynamodb-streams|postgres)\/conformance\./;
const SIMULATOR_CASES = { fold: FOLD_CASES, lifetime: LIFETIME_CASES, exploration: randomCases };
const PUBLISHED_BENCHMARKS = [['whole-path'], ['peers'], ['queries'], ['dynamodb-costs'], ['scale', 'partitions']];

export const PARTS: Readonly<Record<string, Part>> = {
  long: {
    about: 'kill loops, full disks and power cuts',
    steps: (specs) => byFolder(remaining(specs, 'long', LONG_SPECS)),
  },
  simulator: {
    about: 'hundreds of seeds of each simulation',
    steps: (specs) => matching(specs, LONG_SPECS.simulator).flatMap(simulatorSteps),
  },
  model: {
    about: 'random actions on real services, compared with a model',
    steps: (specs) => matching(specs, LONG_SPECS.model).map((file) => specStep(stemOf(file), [file])),
  },
  mutants: {
    about: 'small changes to the deciding code, which its specs must notice',
    steps: (specs) => [{ name: '', command: npm('test:mutants'), inputs: { specs: ofGate(specs, /^libs\//) } }],
  },
  growth: { about: 'the benchmarks of a growing log, id store and queue', steps: growthSteps },
  postgres: { about: 'the conformance cases on the oldest and the newest Postgres', steps: postgresSteps },
  'dynamodb-local': {
    about: 'the conformance cases on DynamoDB Local and a Postgres that sorts as English; needs root',
    steps: (all) => {
      const specs = ofGate(all, DATABASE_CONFORMANCE);
      return [{ name: '', command: script('test-dynamodb-local', ...specs), inputs: { specs } }];
    },
  },
  nats: { about: 'the services, with lost and older disks, on the oldest and the newest NATS', steps: natsSteps },
  clusters: specPart('three NATS servers that are killed in turn', RELEASE_SPECS.clusters),
  takeover: specPart('two replicas of each service, with every link to a store cut in turn', RELEASE_SPECS.takeover),
  moto: specPart('the whole product on a second DynamoDB, with the policies of docker/aws', RELEASE_SPECS.moto),
  alerts: specPart('every alert and its runbook on a live Prometheus', RELEASE_SPECS.alerts),
  variations: {
    about: 'further variations of cases that the gate has',
    steps: (specs) => byFolder(remaining(specs, 'release', RELEASE_SPECS)),
  },
  installs: specPart('the package and the client from a packed file or git; generated clients', RELEASE_SPECS.installs),
  anywhere: {
    about: 'npm test in a private clone of HEAD, beside npm start; needs the ports 8787 to 8790',
    steps: (specs) => {
      const inputs = { specs: ofGate(specs, /(?<!\.all)\.spec\./), pages: 'all' } as const;
      return [{ name: '', command: script('test-anywhere'), inputs, needs: ['ports'], maySkip: true }];
    },
  },
  compose: { about: 'the images under load and kills; needs a Docker engine', steps: composeSteps },
  kubernetes: { about: 'the chart under load and faults; needs a cluster', steps: kubernetesSteps },
  figures: { about: 'measures the published figures; needs an idle machine', steps: figureSteps },
  coverage: {
    about: 'the tests of the gate with line coverage and its floors',
    steps: () => [{ name: '', command: npm('test:all', '--coverage'), inputs: 'all files' }],
  },
  gate: { about: 'what CI runs', steps: () => [{ name: '', command: ['.ci/run'], inputs: 'all files' }] },
  packages: {
    about: 'the package, the client, the chart and their checksums in dist/release',
    steps: () => [{ name: '', command: script('pack'), inputs: 'all files', output: 'dist/release/SHA256SUMS' }],
  },
};

const LONG_PARTS = ['long', 'simulator', 'model', 'mutants'];
const LAST_PARTS = ['figures', 'gate', 'packages'];

/**
 * The parts that each command runs by default. A release leaves two to the workflow: coverage repeats the gate, and the
 * benchmarks of growth pass at any slowdown.
 */
export const SUITES = {
  release: partsExcept('coverage', 'growth'),
  workflow: partsExcept(...LAST_PARTS),
  'test:release': partsExcept(...LONG_PARTS, 'growth', ...LAST_PARTS),
  'test:long': LONG_PARTS,
};

export function allSteps(files: readonly string[]): Step[] {
  const specs = matching(files, /^(apps|libs|tools)\/.*\.spec\.ts$/);
  return Object.entries(PARTS).flatMap(([part, { steps }]) =>
    steps(specs).map((step) => ({ ...step, name: path.posix.join(part, step.name) })),
  );
}

/** Whether `name` is that of the step or of its part. */
export function isNamed(step: Step, name: string): boolean {
  return step.name === name || step.name.startsWith(`${name}/`);
}

function specPart(about: string, pattern: RegExp): Part {
  return { about, steps: (specs) => [specStep('', matching(specs, pattern))] };
}

function specStep(name: string, specs: readonly string[], ...options: string[]): Step {
  const suite = specs.some((file) => file.includes('.long.')) ? '--long' : '--release';
  const runsManual = specs.some((file) => /\/(first-steps|packaging)\//.test(file));
  return { name, command: npm('test', suite, ...specs, ...options), inputs: { specs, pages: runsManual ? 'all' : [] } };
}

function byFolder(specs: readonly string[]): Step[] {
  const folders = Map.groupBy(specs, (file) => {
    if (SLOW_SPECS.test(file)) return stemOf(file);
    const folder = path.posix.dirname(file).replace(/^(tools\/e2e\/src|libs|apps|tools)\/|\/src$/g, '');
    return folder.replaceAll('/', '-');
  });
  return [...folders].map(([name, files]) => specStep(name, files));
}

/** The step of the last case also runs the tests that name no case. */
function simulatorSteps(file: string): Step[] {
  const stem = stemOf(file);
  const cases = Object.entries(SIMULATOR_CASES).find(([name]) => name === stem)?.[1] ?? [];
  const titles = cases.slice(0, -1).map(({ name }) => ` ${name}: `);
  const steps = cases.map(({ name }, at) => specStep(name, [file], '-t', titles[at] ?? `^(?!.*(${titles.join('|')}))`));
  return (steps.length > 0 ? steps : [specStep(stem, [file])]).map((step) => ({ ...step, isParallel: true }));
}

function growthSteps(): Step[] {
  return Object.entries({ log: 'growth', ids: 'dedupe-growth', queue: 'queue-growth' }).map(([name, benchmark]) => ({
    name,
    command: npm('bench', benchmark),
    inputs: { tools: ['bench'] },
  }));
}

function postgresSteps(all: readonly string[]): Step[] {
  const specs = ofGate(all, ON_EVERY_POSTGRES);
  return POSTGRES_VERSIONS.map((name) => ({
    name,
    command: script('test-postgres', name, ...specs),
    inputs: { specs },
  }));
}

function natsSteps(all: readonly string[]): Step[] {
  const specs = ofGate(all, ON_EVERY_NATS);
  const lost = matching(all, RELEASE_SPECS.nats);
  const pages = ['docs/operating/nats.md'];
  return DEBIAN_SUITES.flatMap((suite) => [
    { name: suite, command: script('test-nats', suite, ...specs), inputs: { specs, pages } },
    {
      name: `${suite}-disks`,
      command: script('test-nats', suite, '--release', ...lost),
      inputs: { specs: lost, pages },
    },
  ]);
}

function composeSteps(): Step[] {
  const variants = {
    guide: ['--guide'],
    example: ['--example'],
    dynamodb: [],
    postgres: ['--postgres'],
    upgrade: ['--postgres', '--release', LAST_RELEASE],
  };
  const pages: Record<string, string[]> = { guide: [CONTAINER_GUIDES.compose], example: [CONTAINER_GUIDES.example] };
  return Object.entries(variants).map(([name, args]) => ({
    name,
    command: npm('test:compose', ...args),
    inputs: { tools: ['compose-test'], pages: pages[name] ?? [] },
    needs: name === 'guide' ? ['docker', 'ports'] : ['docker'],
  }));
}

function kubernetesSteps(): Step[] {
  const step = (name: string, ...args: string[]): Step => ({
    name,
    command: npm('test:kubernetes', ...args),
    inputs: { tools: ['kubernetes-test'], pages: name === 'guide' ? [CONTAINER_GUIDES.kubernetes] : [] },
    needs: name === 'guide' ? ['docker', 'cluster', 'ports'] : ['docker', 'cluster'],
  });
  const ofPresets = ['dev', 'postgres', 'aws'].flatMap((preset) => [
    step(`${preset}-faults`, '--preset', preset, '--only', 'faults', '--updates', '2'),
    step(`${preset}-upgrade`, '--preset', preset, '--only', 'release'),
  ]);
  return [step('guide', '--only', 'guide'), ...ofPresets];
}

function figureSteps(): Step[] {
  return PUBLISHED_BENCHMARKS.map((args) => ({
    name: args.join('-'),
    command: npm('bench', ...args, '--publish'),
    inputs: 'minor version',
  }));
}

function partsExcept(...names: string[]): string[] {
  return Object.keys(PARTS).filter((name) => !names.includes(name));
}

function remaining(specs: readonly string[], suite: string, taken: Record<string, RegExp>): string[] {
  const isTaken = (file: string): boolean => Object.values(taken).some((pattern) => pattern.test(file));
  return specs.filter((file) => file.endsWith(`.${suite}.spec.ts`) && !isTaken(file));
}

function ofGate(specs: readonly string[], pattern: RegExp): string[] {
  return matching(specs, pattern).filter((file) => !/\.(release|long)\.spec\./.test(file));
}

const matching = (files: readonly string[], pattern: RegExp): string[] => files.filter((file) => pattern.test(file));
const stemOf = (file: string): string => path.basename(file).replace(/\..*/, '');
const npm = (name: string, ...args: string[]): string[] => ['npm', 'run', name, '--', ...args];
const script = (name: string, ...args: string[]): string[] => ['node', `tools/launcher/${name}.mjs`, ...args];
