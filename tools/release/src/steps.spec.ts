import path from 'node:path';
import { Checkout } from './checkout.ts';
import { Keys } from './keys.ts';
import { allSteps, isNamed, SUITES } from './steps.ts';

const checkout = new Checkout(path.resolve(import.meta.dirname, '../../..'));
const files = checkout.files();
const steps = allSteps(files);

test.each(['release', 'workflow'] as const)('every .release and .long spec belongs to a step of the %s', (suite) => {
  const chosen = steps.filter((step) => SUITES[suite].some((part) => isNamed(step, part)));
  for (const kind of ['release', 'long']) {
    const run = chosen.flatMap(({ command }) => (command.includes(`--${kind}`) ? command : []));
    const specs = files.filter((file) => file.endsWith(`.${kind}.spec.ts`));
    expect(new Set(run.filter((word) => word.endsWith('.spec.ts')))).toEqual(new Set(specs));
  }
});

test('each step has a name of its own, and none has an empty list of specs', () => {
  expect(new Set(steps.map(({ name }) => name)).size).toBe(steps.length);
  expect(steps.filter(({ inputs }) => typeof inputs === 'object' && inputs.specs?.length === 0)).toEqual([]);
});

test.each([
  ['FLD-1: fold-totals: seeds', 'simulator/fold-totals'],
  ['FLD-1: fold-totals-late: seeds', 'simulator/fold-totals-late'],
  ['a test that names no case', 'simulator/fold-totals-late'],
])('"%s" runs in exactly one step of its file', (title, name) => {
  const ofFile = steps.filter(({ command }) => command.includes('tools/sim/src/fold/fold.long.spec.ts'));
  expect(ofFile.filter(({ command }) => new RegExp(command.at(-1)!).test(title))).toMatchObject([{ name }]);
});

describe('a change outdates', () => {
  const SOME = [
    'long/op-store-postgres',
    'simulator/ingest',
    'variations/export',
    'installs',
    'kubernetes/guide',
    'gate',
  ];

  function keysWith(changed: string, edit = (text: string) => `${text}more`): string[] {
    const keys = new Keys({
      version: '1.0.0',
      tree: () => new Map([...files, changed].filter(Boolean).map((file) => [file, String(file === changed)])),
      read: (file) => (file === changed ? edit(checkout.read(file)) : checkout.read(file)),
    });
    return SOME.map((name) => keys.of(steps.find((step) => step.name === name)!));
  }

  const before = keysWith('');
  const outdated = (keys: string[]) => SOME.filter((_, at) => keys[at] !== before[at]);

  test.each([
    ['libs/wire/keys.ts', SOME],
    ['a/new/folder', SOME],
    ['libs/driver/postgres/connection.ts', SOME.filter((name) => name !== 'simulator/ingest')],
    ['libs/op-store/dynamodb/read.ts', SOME.slice(1)],
    ['tools/sim/src/world.ts', ['simulator/ingest', 'gate']],
    ['tools/kubernetes-test/src/faults.ts', ['kubernetes/guide', 'gate']],
    ['tools/e2e/src/export/bucket.release.spec.ts', ['variations/export', 'gate']],
    ['docs/export.md', ['variations/export', 'installs', 'gate']],
    ['docs/operating/kubernetes.md', ['installs', 'kubernetes/guide', 'gate']],
    ['docs/operating/console.png', ['installs', 'gate']],
    ['docker/kubernetes/chart/values.yaml', SOME.slice(2)],
    ['docs/operating/figures.json', ['gate']],
  ])('the steps that use %s', (file, expected) => expect(outdated(keysWith(file))).toEqual(expected));
});
