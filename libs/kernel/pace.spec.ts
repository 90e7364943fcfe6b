import { Pace } from './pace.ts';
import { ManualTime, SeededRandom } from './testing/index.ts';

/** A loop whose passes take no time. */
class Loop {
  readonly time = new ManualTime();
  readonly pace = new Pace(this.time);
  readonly pausedAtMs: number[] = [];

  /** Events arrive at random times, whatever the loop does. */
  flow(rate: number, forMs: number, random = new SeededRandom(1)): void {
    const arrivals: number[] = [];
    for (let ms = 0; ms < forMs; ms -= (1000 * Math.log(1 - random.fraction())) / rate)
      arrivals.push(this.time.monotonic() + ms);
    while (arrivals.length > 0) this.#pass(arrivals, () => {});
  }

  /** Each sender posts again `resultMs` after the pass of its event. Returns their time over that without pauses. */
  serveWaiting(senders: number, resultMs: number, events: number): number {
    const startMs = this.time.monotonic();
    const arrivals = Array.from({ length: senders }, (_, nth) => startMs + (nth * resultMs) / senders);
    let left = events;
    while (left > 0)
      this.#pass(arrivals, () => {
        left--;
        arrivals.push(this.time.monotonic() + resultMs);
      });
    return (this.time.monotonic() - startMs) / ((events * resultMs) / senders);
  }

  #pass(arrivals: number[], onEvent: () => void): void {
    const nowMs = Math.max(arrivals[0]!, this.time.monotonic());
    this.time.advance(nowMs - this.time.monotonic());
    const end = arrivals.findIndex((atMs) => atMs > nowMs);
    const taken = arrivals.splice(0, end < 0 ? arrivals.length : end);
    taken.forEach(onEvent);
    const pauseMs = this.pace.pauseMsAfter(taken.length);
    if (pauseMs > 0) this.pausedAtMs.push(nowMs);
    this.time.advance(pauseMs);
  }
}

test.each([100, 200, 500])('at %d events a second the loop pauses most of the time', (rate) => {
  for (let seed = 1; seed <= 10; seed++) {
    const loop = new Loop();
    loop.flow(rate, 60_000, new SeededRandom(seed));
    expect(loop.pausedAtMs.length).toBeGreaterThan(480);
  }
});

test('a low rate is never paced', () => {
  const loop = new Loop();
  loop.flow(25, 60_000);
  expect(loop.pausedAtMs).toEqual([]);
});

test('bursts with silence between them are never paced', () => {
  const loop = new Loop();
  for (let burst = 0; burst < 10; burst++) {
    loop.flow(500, 800);
    loop.time.advance(300);
  }
  expect(loop.pausedAtMs).toEqual([]);
});

test('batches that need fewer than ten passes a second are never paced', () => {
  const { pace, time } = new Loop();
  for (let batch = 0; batch < 50; batch++) {
    time.advance(120);
    expect(pace.pauseMsAfter(50)).toBe(0);
  }
});

test.each([
  [1, 1.15],
  [4, 1.2],
  [16, 1.4],
  [64, 1.4],
])('%d waiting senders take at most %d times as long, however fast their results come', (senders, factorMax) => {
  for (let resultMs = 2; resultMs < 200; resultMs += 3)
    expect(new Loop().serveWaiting(senders, resultMs, Math.max(300, 50 * senders))).toBeLessThan(factorMax);
});

test('each poor pause doubles the time to the next, up to 16 seconds', () => {
  const loop = new Loop();
  loop.serveWaiting(1, 10, 5000);
  expect(loop.pausedAtMs).toEqual([1000, 3100, 7200, 15_300, 31_400, 47_500]);
});

test('a waiting sender that follows a steady rate meets at most three pauses in a row', () => {
  const loop = new Loop();
  loop.flow(200, 10_000);
  const before = loop.pausedAtMs.length;
  loop.serveWaiting(1, 10, 90);
  expect(before).toBeGreaterThan(50);
  expect(loop.pausedAtMs.length - before).toBeLessThanOrEqual(3);
});

test('many waiting senders that keep the rate of earlier events are noticed within 30 seconds', () => {
  const loop = new Loop();
  loop.flow(100, 10_000);
  expect(loop.serveWaiting(16, 20, 160)).toBeGreaterThan(4);
  loop.serveWaiting(16, 20, 30 * 160);
  expect(loop.serveWaiting(16, 20, 1600)).toBeLessThan(1.2);
});

test('a backlog ends the pauses, and none begins while it lasts', () => {
  const loop = new Loop();
  loop.flow(200, 10_000);
  expect(loop.pace.pauseMsAfter(20)).toBe(100);
  for (let pass = 0; pass < 500; pass++) {
    expect(loop.pace.pauseMsAfter(200, pass % 10 === 0)).toBe(0);
    loop.time.advance(10);
  }
});
