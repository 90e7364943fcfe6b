import { LogLimiter } from './log-limiter.ts';
import { ManualTime } from './testing/index.ts';

test('admits the first message at once, then one in each interval, with the number of those suppressed between', () => {
  const time = new ManualTime();
  const limiter = new LogLimiter(time, 10_000);
  const admitted = [0, 9_999, 1, 20_000].map((ms) => {
    time.advance(ms);
    return limiter.admit();
  });
  expect(admitted).toEqual([0, null, 1, 0]);
});

test('each key has its own interval', () => {
  const limiter = new LogLimiter(new ManualTime(), 10_000);
  expect(['a', 'b', 'a'].map((key) => limiter.admit(key))).toEqual([0, 0, null]);
});
