import { Fault } from '@tidemark/kernel';
import { ManualTime, SeededRandom } from '@tidemark/kernel/testing';
import { faultResponse } from '../http/response.ts';
import { StoreWait } from './store-wait.ts';

const AWAY = new Fault('unavailable', 'Postgres db:5432/t cannot be reached: unknown host name');

function startWait() {
  const time = new ManualTime();
  const stop = new AbortController();
  const told: string[] = [];
  const logged: object[] = [];
  const log = {
    warn: (fields: object) => void logged.push(fields),
    info: (fields: object) => void logged.push(fields),
  };
  const parts = { clock: time, sleeper: time, random: new SeededRandom(1), log, stopping: stop.signal };
  const report = jest.fn();
  const wait = new StoreWait({ ...parts, warn: (line) => void told.push(line), report, toResponse: faultResponse });
  const attempts: number[] = [];
  /** A store that responds from that time on. */
  const reach = (fromMs: number, fault = AWAY) =>
    wait.reach('op_store', 'DATABASE_URL', async () => {
      attempts.push(time.monotonic());
      if (time.monotonic() < fromMs) throw fault;
      return 'a store';
    });
  const ask = async (url: string) => {
    const { status, body, headers } = await wait.answer({ url });
    return [status, JSON.parse(body), headers] as const;
  };
  return { time, stop, told, logged, report, wait, attempts, reach, ask };
}

const settled = () => new Promise((resolve) => setImmediate(resolve));

async function pass(time: ManualTime, ms: number): Promise<void> {
  for (let passed = 0; passed < ms; passed += 100) {
    time.advance(100);
    await settled();
  }
}

test('OPS-8: a store that is away at the start is tried again until it responds, at least every 10 s, and told once', async () => {
  const { time, told, logged, report, attempts, reach, wait } = startWait();
  const reaching = reach(600_000);
  expect(await wait.endsSoon(reaching)).toBe(false);
  expect(report.mock.calls).toEqual([['op_store', false]]);
  await pass(time, 615_000);
  expect(await reaching).toBe('a store');
  expect(report).toHaveBeenLastCalledWith('op_store', true);
  const waits = attempts.slice(1).map((atMs, i) => atMs - (attempts[i] ?? 0));
  expect(Math.max(...waits)).toBeLessThanOrEqual(10_100);
  expect(Math.min(...waits)).toBeGreaterThanOrEqual(200);
  expect(told).toEqual([`DATABASE_URL: ${AWAY.message}; retrying until it responds`]);
  expect(logged.length).toBeLessThanOrEqual(12);
  expect(logged.at(-1)).toEqual({ store: 'op_store', attempts: attempts.length });
});

test('OPS-8, OPS-6: meanwhile the process is alive, not ready, and refuses everything else as not done', async () => {
  const { ask, reach, wait } = startWait();
  const notDone = { 'tidemark-outcome': 'not-done' };
  expect(await ask('/readyz')).toEqual([503, { status: 'not ready', checks: { start: 'in progress' } }, notDone]);
  expect(await wait.endsSoon(reach(1000))).toBe(false);
  expect((await ask('/livez?x=1'))[0]).toBe(200);
  const [status, { checks }] = await ask('/readyz');
  expect([status, checks]).toEqual([503, { op_store: expect.stringMatching(/^cannot be reached since the start/) }]);
  expect(await ask('/streams/s/ops')).toMatchObject([503, {}, { ...notDone, 'retry-after': '5' }]);
});

test('OPS-8: what waiting cannot cure ends the start at once', async () => {
  const { reach, attempts, wait } = startWait();
  const wrong = new Fault('misconfigured', 'rejected the password');
  await expect(wait.endsSoon(reach(1000, wrong))).rejects.toBe(wrong);
  expect(attempts).toHaveLength(1);
});

test('OPS-8: a slow start is noticed after 5 seconds, a quick one is not', async () => {
  const { time, wait, reach } = startWait();
  expect(await wait.endsSoon(reach(0))).toBe(true);
  const slow = wait.endsSoon(new Promise(() => {}));
  time.advance(5000);
  expect(await slow).toBe(false);
});

test('OPS-8: an error that is no fault reaches the caller unchanged', async () => {
  const missing = Object.assign(new Error('no such folder'), { code: 'ENOENT' });
  await expect(startWait().wait.reach('broker', 'TIDEMARK_BROKER', () => Promise.reject(missing))).rejects.toBe(
    missing,
  );
});
