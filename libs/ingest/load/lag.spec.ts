import { WINDOW_RECORDS_MAX } from '@tidemark/kernel';
import { Lag, SLOWER } from './lag.ts';

test('OPS-4: a tenant lags after five slower windows in a row, and keeps up after five that are not', () => {
  const lag = new Lag<object>();
  const [tenant, other] = [{}, {}];
  let nowMs = 0;
  /** A window of each tenant begins together. That of the other takes 100 ms. */
  const race = (ms: number) => {
    const [own, theirs] = [0, 1].map(() => ({ records: WINDOW_RECORDS_MAX, postRecords: 1024, sinceMs: nowMs }));
    lag.add(other, theirs!);
    lag.add(tenant, own!);
    lag.complete(other, theirs!, WINDOW_RECORDS_MAX, nowMs + 100);
    nowMs += ms;
    const lags = lag.complete(tenant, own!, WINDOW_RECORDS_MAX, nowMs++).includes(tenant);
    return lags ? 'lags' : lag.keepsUp(tenant) ? 'keeps up' : 'unknown';
  };
  const verdicts = (ms: number) => Array.from({ length: SLOWER.windows }, () => race(ms));
  const unknown = Array(SLOWER.windows - 1).fill('unknown');

  expect(verdicts(200)).toEqual([...unknown, 'lags']);
  expect(verdicts(110)).toEqual([...unknown, 'keeps up']);
  expect(race(200)).toBe('unknown');
});
