import { spawnSync } from 'node:child_process';
import { skipped } from '@tidemark/tools-services/testing';
import { readAll } from '../testing/index.ts';
import { linesOf, startNode } from '../testing/processes.ts';
import { Scratch } from '../testing/sqlite/scratch.ts';

let scratch: Scratch;
beforeEach(async () => {
  scratch = new Scratch();
  // The tables are there before: what fails is counted from the first write on.
  await (await scratch.open()).close();
});
afterEach(() => scratch.remove());

/** Appends one by one and prints each answer; a read follows each refusal. */
const APPEND = `
  let ended = false;
  stores.failed.catch(({ code }) => { ended = true; say('ended', code); });
  for (let i = 0; i < 8 && !ended; i++) {
    try {
      const [{ kind, seq }] = await stores.opStore.append('s', [anOp({ opId: 'op-' + i })]);
      say(kind, seq);
    } catch ({ code, outcome }) {
      say(code, outcome, 'head', await stores.opStore.head('s'));
    }
  }
  await stores.close();
  say('closed');`;

/** What the process prints when these fsyncs of its writer's thread fail. */
async function withFailing(fsyncs: string): Promise<string[] | null> {
  if (spawnSync('strace', ['-o', '/dev/null', 'true']).status !== 0) return null;
  const inject = ['-e', 'trace=fsync,fdatasync', '-e', `inject=fsync,fdatasync:error=EIO:when=${fsyncs}`];
  const child = startNode(scratch.shared(), APPEND, 'a', ['strace', '-f', '-qq', '-o', '/dev/null', ...inject]);
  return (await linesOf(child)).map((words) => words.join(' '));
}

/** Outside Linux, or where no process may be traced. */
const skip = () => skipped('a failing fsync', 'strace is missing, or may not trace here');

// The first write syncs the log's folder, the new log's header and the frames; then each syncs its frames.
it('RLY-6, OPS-6: an append whose fsync fails has an unknown outcome and takes no seq, and writes work after the write-ahead log was emptied', async () => {
  const lines = await withFailing('5');
  if (lines === null) return skip();
  const first = lines.findIndex((line) => !line.startsWith('stored'));
  expect(lines[first]).toBe(`unknown_outcome unknown head ${first}`);
  expect(lines.filter((line) => line.startsWith('stored'))).toEqual(
    Array.from({ length: 7 }, (_, i) => `stored ${i + 1}`),
  );
  const { opStore } = await scratch.open();
  const ids = (await readAll(opStore, 's', 10)).map(({ op }) => op.opId);
  expect(ids).toEqual(Array.from({ length: 8 }, (_, i) => `op-${i}`).filter((_, i) => i !== first));
});

it('RLY-6, OPS-6: after the second failed fsync writes are refused, the process is notified, and reads work', async () => {
  const lines = await withFailing('5..6');
  if (lines === null) return skip();
  const first = lines.findIndex((line) => !line.startsWith('stored'));
  expect(lines.slice(first)).toEqual([
    `unknown_outcome unknown head ${first}`,
    'ended unavailable',
    `unavailable not-done head ${first}`,
    'closed',
  ]);
});
