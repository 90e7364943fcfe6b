import { execFile } from 'node:child_process';
import path from 'node:path';
import { DURABLE_STREAMS, FASTIFY, POSTGRES, REDIS, SQLITE } from './compare.ts';
import { Contest } from './contest.ts';

interface Output {
  readonly code: unknown;
  readonly lines: readonly string[];
}

function peers(...names: string[]): Promise<Output> {
  const script = path.join(import.meta.dirname, '../testing/failing-peers.ts');
  return new Promise((resolve) =>
    execFile(process.execPath, [script, ...names], (error, stdout) =>
      resolve({ code: error === null ? 0 : error.code, lines: stdout.trim().split('\n') }),
    ),
  );
}

/** The cells after the title, of the first row that has it. */
const rowOf = ({ lines }: Output, title: string): string[] | undefined =>
  lines
    .find((line) => line.startsWith(`| ${title} |`))
    ?.slice(2, -2)
    .split(' | ')
    .slice(1);

const jsonOf = ({ lines }: Output) => JSON.parse(lines.at(-1) as string);

const FIGURE = expect.stringMatching(/^[\d,.]+$/);
const RATES = [FIGURE, FIGURE, FIGURE, FIGURE, FIGURE];
const UNCHECKED = ['not checked', 'not checked', 'not checked'];
const RATIO = expect.stringMatching(/^[\d.]+ x$/);

describe('when systems fail', () => {
  let output: Output;
  beforeAll(async () => void (output = await peers()));

  test('the benchmark names each with its stage and reason, and exits with 1', () => {
    expect(output.lines.filter((line) => line.startsWith('FAIL'))).toEqual([
      'FAIL absent, in the installation: no such package',
      'FAIL unstartable, in the start: the port is taken said the log',
      'FAIL refusing, in the start: no writes',
      'FAIL tiring, in round 1 of 2 (1 reader): out of memory',
      `FAIL ${REDIS}, in the kill check: the shared memory is in use`,
      `FAIL ${DURABLE_STREAMS}, in the clean-up: the folder is busy`,
      'FAIL failing before the kill, in the kill check: overloaded',
      'FAIL The benchmark, in the kill check of stray: nobody awaits this',
      `FAIL ${POSTGRES}, in the kill check: it lost, doubled or reordered events`,
    ]);
    expect(jsonOf(output).failures).toHaveLength(9);
    expect(output.code).toBe(1);
  });

  test('the others are measured and verified, and so is one whose clean-up failed', () => {
    for (const name of [SQLITE, DURABLE_STREAMS])
      expect(rowOf(output, name)).toEqual([...RATES, FIGURE, '0', '0', '0']);
    expect(rowOf(output, `${SQLITE} / ${DURABLE_STREAMS}: 64 writers`)).toEqual([RATIO]);
    expect(rowOf(output, FASTIFY)).toBeDefined();
  });

  test('what was measured before a failure is printed, but never as verified', () => {
    expect(rowOf(output, 'refusing (not verified)')).toEqual(['', '', '', '', '', '0', ...UNCHECKED]);
    expect(rowOf(output, 'tiring (not verified)')).toEqual([...RATES.slice(1), '', FIGURE, ...UNCHECKED]);
    expect(rowOf(output, `${REDIS} (not verified)`)).toEqual([...RATES, FIGURE, ...UNCHECKED]);
    expect(rowOf(output, `${POSTGRES} (not verified)`)).toEqual([...RATES, FIGURE, '1', '0', '0']);
    expect(rowOf(output, REDIS)).toBeUndefined();
    expect(rowOf(output, `${SQLITE} / ${REDIS}: 64 writers`)?.[0]).toMatch(/^[\d.]+ x \(not verified\)$/);
    const { medians, ratio } = jsonOf(output);
    expect(medians[`${REDIS} (not verified): 64 writers`]).toBeGreaterThan(0);
    expect([medians[`${REDIS}: 64 writers`], ratio]).toEqual([undefined, null]);
  });
});

test('when no system fails, nothing is marked and the benchmark exits with 0', async () => {
  const { code, lines } = await peers(SQLITE, FASTIFY);
  expect(lines.filter((line) => /FAIL|not verified|not checked|failures/.test(line))).toEqual([]);
  expect(code).toBe(0);
});

test('a system that hangs has failed', async () => {
  const quiet = jest.spyOn(console, 'error').mockImplementation(() => {});
  const contest = new Contest(1);
  await contest.start([['hanging', () => new Promise(() => {})]]).finally(() => quiet.mockRestore());
  expect(contest.failures).toEqual([{ system: 'hanging', stage: 'the start', reason: 'it did not end within 1 ms' }]);
});
