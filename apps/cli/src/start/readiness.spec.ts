import { STILL_REBUILDING } from '@tidemark/kernel';
import { json, listenPlainly } from '@tidemark/service-kit/plain';
import { waitUntilReady } from './readiness.ts';

const STEP_MS = 20_000;
const held = (reason: string) => ({ start: `the workers with the earlier module serve reads, because ${reason}` });
const rebuilding = (seq: number) => held(`${STILL_REBUILDING}: 0.events is at seq ${seq} of 900`);

/** The service answers with each of the failed checks in turn, and is then ready. Each pause takes 20 seconds. */
async function waitFor(failures: readonly object[]) {
  let nowMs = 0;
  const server = await listenPlainly({ host: '127.0.0.1', port: 0 }, async () => {
    const failed = failures[nowMs / STEP_MS];
    const body = JSON.stringify({ status: failed ? 'not ready' : 'ok', checks: { log: 'ok', ...failed } });
    return { ...json(body), status: failed ? 503 : 200 };
  });
  const progress: string[] = [];
  const error = await waitUntilReady('fold-worker', server.url, {
    clock: { monotonic: () => nowMs },
    sleeper: { sleep: async () => void (nowMs += STEP_MS) },
    report: (text) => void progress.push(text),
  }).catch(({ message }: Error) => message);
  await server.close();
  return { error, progress, secs: nowMs / 1000 };
}

test('FLD-12: start waits for a rebuild of any length, and shows its progress', async () => {
  const seqs = [0, 100, 200, 200, 200, 200, 200, 800];
  expect(await waitFor(seqs.map(rebuilding))).toEqual({
    error: undefined,
    progress: seqs.map((seq) => `waiting for fold-worker: rebuilding: 0.events is at seq ${seq} of 900`),
    secs: 160,
  });
});

test('start gives up a minute after a rebuild if something else holds the worker, and says what', async () => {
  const hold = held('its projection account fails');
  const { error, progress, secs } = await waitFor([...[0, 1, 2, 3].map(rebuilding), ...Array(9).fill(hold)]);
  expect([error, secs]).toEqual([`fold-worker is not ready after 60 s: start: ${hold.start}`, 120]);
  expect(progress.at(-1)).toBe(`waiting for fold-worker: start: ${hold.start}`);
});

test('start names only the checks that fail', async () => {
  const { error } = await waitFor(Array(9).fill({ views: 'no response', feed: 'closed' }));
  expect(error).toBe('fold-worker is not ready after 60 s: views: no response; feed: closed');
});
