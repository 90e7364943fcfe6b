import { Module } from '@nestjs/common';
import { Fault } from '@tidemark/kernel';
import { ManualTime } from '@tidemark/kernel/testing';
import { type HealthCheck, ProbesModule, Readiness, reportWarnings } from './probes.ts';
import 'reflect-metadata';
import { json } from './response.ts';
import { createHttp } from './http.ts';
import { createLog } from '../telemetry/log.ts';
import { Metrics } from '../telemetry/metrics.ts';
import { systemClock } from '../process/system.ts';

describe('probes', () => {
  @Module({})
  class NothingModule {}

  test('OPS-1: /livez answers while the stores hang, and /metrics is a 404 when it has an address of its own', async () => {
    const probes = { live: () => json('{"status":"ok"}'), ready: () => new Promise<never>(() => {}) };
    const app = await createHttp(
      ProbesModule.around({ module: NothingModule }, probes, null),
      { bodyBytesMax: 10 },
      {
        log: createLog('test', 'silent'),
        metrics: new Metrics('test'),
        clock: systemClock,
        stopping: new AbortController().signal,
      },
    );
    await app.init();
    const live = await app.inject({ url: '/livez' });
    expect([live.statusCode, live.body]).toEqual([200, '{"status":"ok"}']);
    expect((await app.inject({ url: '/metrics' })).statusCode).toBe(404);
    await app.close();
  });

  test('OPS-1: every metric names its service, also by a label that collectors do not take for their own', async () => {
    const metrics = new Metrics('test');
    metrics.counter('tidemark_things_total', 'Things.').inc();
    expect(await metrics.registry.metrics()).toContain(
      'tidemark_things_total{service="test",tidemark_service="test"} 1',
    );
  });
});

describe('health', () => {
  const headers = { 'tidemark-outcome': 'not-done' };
  const AWAY = new Fault('unavailable', '/data/queue is held');

  function startReadiness(checks: Record<string, HealthCheck>, graceMs = 0, warnings: readonly string[] = []) {
    const time = new ManualTime();
    const warned: object[] = [];
    const report = jest.fn();
    const log = { warn: (fields: object) => void warned.push(fields) };
    const options = { checks, clock: time, sleeper: time, log, graceMs, report, warnings: () => warnings };
    return { readiness: new Readiness(options), time, warned, report };
  }

  test('OPS-1, SEC-1: readiness covers all checks, with a reason for each; internal details are only in the log', async () => {
    const { readiness, warned, report } = startReadiness({
      store: async () => {},
      broker: () => Promise.reject(AWAY),
    });
    const body = '{"status":"not ready","checks":{"store":"ok","broker":"temporarily unavailable: try again later"}}';
    expect(await readiness.answer()).toEqual({ status: 503, body, headers });
    expect(warned).toEqual([{ check: 'broker', reason: '/data/queue is held' }]);
    expect(report.mock.calls).toEqual([
      ['store', true],
      ['broker', false],
    ]);
  });

  test('OPS-1: a backend that does not answer cannot hang the probe', async () => {
    const { readiness, time } = startReadiness({ store: () => new Promise(() => {}) });
    const answer = readiness.answer();
    time.advance(2000);
    const body = '{"status":"not ready","checks":{"store":"no response within 2000 ms"}}';
    expect(await answer).toEqual({ status: 503, body, headers });
  });

  test('FLD-12: a service whose stores are healthy is not ready while it is held', async () => {
    const time = new ManualTime();
    const hold = jest.fn().mockResolvedValueOnce('rebuilding').mockResolvedValue(null);
    const options = { checks: {}, clock: time, sleeper: time, log: { warn() {} }, report() {}, warnings: () => [] };
    const readiness = new Readiness({ ...options, graceMs: 60_000, hold });
    const body = '{"status":"not ready","checks":{"start":"rebuilding"}}';
    expect([await readiness.answer(), (await readiness.answer()).status]).toEqual([
      { status: 503, body, headers },
      200,
    ]);
  });

  test.each([
    ['is slow', () => new Promise<never>(() => {})],
    ['fails', () => Promise.reject(AWAY)],
  ])('FLD-12: a hold that %s holds also in the grace period, unless it has ended before', async (_, unknown) => {
    const time = new ManualTime();
    const hold = jest.fn<Promise<null>, []>(unknown);
    const checks = { store: () => Promise.reject(AWAY) };
    const options = { checks, clock: time, sleeper: time, log: { warn() {} }, report() {}, warnings: () => [] };
    const readiness = new Readiness({ ...options, graceMs: 60_000, hold });
    const probe = async () => {
      const response = readiness.answer();
      await new Promise(setImmediate);
      time.advance(2000);
      return response;
    };
    expect(await probe()).toMatchObject({ status: 503, body: expect.stringContaining('"start":"it is not known') });
    hold.mockResolvedValueOnce(null);
    expect([(await probe()).status, (await probe()).status]).toEqual([200, 200]);
  });

  test('warnings do not change the status', async () => {
    const ready = await startReadiness({ store: async () => {} }).readiness.answer();
    expect(ready).toEqual({ status: 200, body: '{"status":"ok","checks":{"store":"ok"}}' });
    const warned = await startReadiness({ store: async () => {} }, 0, ['mend it']).readiness.answer();
    expect(warned).toEqual({ status: 200, body: '{"status":"ok","checks":{"store":"ok"},"warnings":["mend it"]}' });
  });

  test('OPS-8: with a grace period a service stays ready so long while a store is unavailable, each time anew', async () => {
    const store = jest.fn(() => Promise.reject(AWAY));
    const { readiness, time, report } = startReadiness({ store }, 60_000);
    const statusAfter = async (ms: number) => {
      time.advance(ms);
      return (await readiness.answer()).status;
    };
    const outage = async () => [await statusAfter(10_000), await statusAfter(59_999), await statusAfter(1)];
    expect(await outage()).toEqual([200, 200, 503]);
    expect(report).toHaveBeenLastCalledWith('store', false);
    store.mockImplementationOnce(() => Promise.resolve() as Promise<never>);
    expect(await statusAfter(1000)).toBe(200);
    expect(await outage()).toEqual([200, 200, 503]);
  });

  test('OPS-8: there is no grace for what somebody must correct', async () => {
    const queues = () => Promise.reject(new Fault('misconfigured', 'a stream of another size'));
    const { readiness } = startReadiness({ queues, store: () => Promise.reject(AWAY) }, 60_000);
    expect((await readiness.answer()).status).toBe(503);
  });
});

describe('warnings', () => {
  test('a warning is reported once when it appears, and again when it comes back', async () => {
    const looks = [['a'], ['a', 'b'], ['b'], [], ['b']];
    const told: string[] = [];
    const logged: string[] = [];
    const stop = new AbortController();
    const time = new (class extends ManualTime {
      override async sleep(): Promise<void> {
        if (looks.length === 0) stop.abort();
      }
    })();
    const log = { warn: (_: object, message: string) => void logged.push(message) };
    await reportWarnings(
      () => looks.shift() ?? [],
      log,
      (warning) => void told.push(warning),
      time,
      stop.signal,
    );
    expect(told).toEqual(['a', 'b', 'b']);
    expect(logged).toEqual(told);
  });
});
