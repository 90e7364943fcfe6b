import { Controller, Get, Module, Post, Req, Res } from '@nestjs/common';
import type { NestFastifyApplication } from '@nestjs/platform-fastify';
import { ManualTime } from '@tidemark/kernel/testing';
import type { FastifyReply, FastifyRequest } from 'fastify';
import 'reflect-metadata';
import { json, send } from '../http/response.ts';
import { createHttp } from '../http/http.ts';
import { createLog } from './log.ts';
import { Metrics } from './metrics.ts';
import { parseSettings } from '../settings/settings.ts';
import { systemClock } from '../process/system.ts';
import {
  contextFields,
  newTrace,
  parseTraceparent,
  type Sampling,
  samplingOf,
  type SpanExport,
  type TraceContext,
  traceparentFor,
  traceparentOf,
  Tracing,
  tracingRule,
  tracingSettings,
} from './tracing.ts';

describe('tracing', () => {
  const TRACE = '4bf92f3577b34da6a3ce929d0e0e4736';
  const TRACEPARENT = `00-${TRACE}-00f067aa0ba902b7-01`;
  const log = createLog('test', 'silent');

  interface Made {
    readonly name: string;
    readonly parent: string | null;
    readonly trace: TraceContext;
    ended: string;
  }

  /** Keeps spans instead of sending them. */
  class KeptSpans implements SpanExport {
    readonly made: Made[] = [];

    start(name: string, parent: TraceContext | null) {
      const trace = { ...newTrace(), ...(parent && { traceId: parent.traceId }), sampled: true };
      const made: Made = { name, parent: parent?.spanId ?? null, trace, ended: 'open' };
      this.made.push(made);
      return { trace, end: (failed: boolean) => void (made.ended = failed ? 'failed' : 'done') };
    }

    async close() {}
  }

  let tracing: Tracing;

  @Controller()
  class ThingsController {
    @Get('things')
    get(@Req() request: FastifyRequest, @Res() reply: FastifyReply) {
      return send(reply, json(JSON.stringify({ ...contextFields(), handedOn: traceparentFor(request) })));
    }

    @Post('things')
    async post(@Res() reply: FastifyReply) {
      const inside = await tracing.span('work', async () => contextFields());
      return send(reply, json(JSON.stringify({ ...contextFields(), inside })));
    }

    @Get('broken')
    broken() {
      throw new Error('broken');
    }

    @Get('livez')
    live(@Res() reply: FastifyReply) {
      return send(reply, json('{}'));
    }
  }

  @Module({ controllers: [ThingsController] })
  class ThingsModule {}

  let app: NestFastifyApplication;
  afterEach(() => app.close());

  async function start(spans: SpanExport | null): Promise<void> {
    tracing = new Tracing(spans, log);
    const parts = { log, metrics: new Metrics('test'), clock: systemClock, stopping: new AbortController().signal };
    app = await createHttp({ module: ThingsModule }, { bodyBytesMax: 1_000_000 }, { ...parts, gate: { tracing } });
    await app.listen(0, '127.0.0.1');
  }

  async function ask(path: string, headers: Record<string, string> = {}, body?: string | ReadableStream) {
    const init = body === undefined ? { headers } : { headers, method: 'POST', body, duplex: 'half' as const };
    const answer = await fetch(`${await app.getUrl()}${path}`, init);
    return (await answer.json()) as Record<string, string>;
  }

  test('OPS-1: a request belongs to the trace that it names, else to a new one that is not handed on', async () => {
    await start(null);
    const named = await ask('/things', { traceparent: TRACEPARENT, 'x-request-id': 'r1' });
    expect(named).toEqual({ request_id: 'r1', trace_id: TRACE, handedOn: TRACEPARENT });
    const [one, other] = [await ask('/things'), await ask('/things', { traceparent: 'junk' })];
    expect(one.trace_id).toMatch(/^[0-9a-f]{32}$/);
    expect(other.trace_id).not.toBe(one.trace_id);
    expect([one.handedOn, other.handedOn]).toEqual([undefined, undefined]);
  });

  test('OPS-1: the context is there when the body has come in', async () => {
    await start(null);
    for (const body of ['{}', 'x'.repeat(900_000)])
      expect(await ask('/things', { traceparent: TRACEPARENT }, body)).toMatchObject({ trace_id: TRACE });
    const body = new Blob(['x'.repeat(100_000)]).stream();
    expect(await ask('/things', { traceparent: TRACEPARENT }, body)).toMatchObject({ trace_id: TRACE });
  });

  test('OPS-1: with an export a request is a span of its trace, and what is done for it a child', async () => {
    const spans = new KeptSpans();
    await start(spans);
    const answer = await ask('/things', { traceparent: TRACEPARENT }, '{}');
    expect(answer.inside).toMatchObject({ trace_id: TRACE });
    const [server, work] = spans.made;
    expect(server).toMatchObject({ name: 'POST /things', parent: '00f067aa0ba902b7', trace: { traceId: TRACE } });
    expect(work).toMatchObject({ name: 'work', parent: server?.trace.spanId, ended: 'done' });
  });

  test('OPS-1: a trace that starts here is passed on if it is exported; a span records a failure', async () => {
    const spans = new KeptSpans();
    await start(spans);
    const answer = await ask('/things');
    const { trace } = spans.made[0] as Made;
    expect(answer.handedOn).toBe(`00-${trace.traceId}-${trace.spanId}-01`);
    await ask('/broken');
    await app.close();
    expect(spans.made.map(({ name, ended }) => [name, ended])).toEqual([
      ['GET /things', 'done'],
      ['GET /broken', 'failed'],
    ]);
    await start(null);
  });

  test('OPS-1: probes are no spans', async () => {
    const spans = new KeptSpans();
    await start(spans);
    await ask('/livez');
    expect(spans.made).toEqual([]);
  });

  describe('work that continues the traces of many', () => {
    beforeEach(() => start(null));
    const other = TRACEPARENT.replace('4b', '5c');

    test('OPS-1: is a span of each, and its result or error comes through', async () => {
      const spans = new KeptSpans();
      const traced = new Tracing(spans, log);
      expect(await traced.span('fold', async () => 7, [TRACEPARENT, other, 'junk'])).toBe(7);
      const failing = traced.span('fold', () => Promise.reject(new Error('no')), [TRACEPARENT]);
      await expect(failing).rejects.toThrow('no');
      expect(spans.made.map(({ trace, ended }) => [trace.traceId, ended])).toEqual([
        [TRACE, 'done'],
        [TRACE.replace('4b', '5c'), 'done'],
        [TRACE, 'failed'],
      ]);
    });

    test('OPS-1: has the context of one trace, and of none when there are several', async () => {
      const traced = new Tracing(null, log);
      expect(await traced.span('fold', async () => contextFields(), [TRACEPARENT])).toEqual({ trace_id: TRACE });
      expect(await traced.span('fold', async () => contextFields(), [TRACEPARENT, other])).toEqual({});
      expect(await traced.span('fold', async () => contextFields())).toEqual({});
    });
  });

  test('OPS-3: a collector that does not answer does not hold the shutdown', async () => {
    await start(null);
    const time = new ManualTime();
    const hanging: SpanExport = { start: new KeptSpans().start, close: () => new Promise(() => {}) };
    const closed = new Tracing(hanging, log).close(time);
    time.advance(1500);
    await closed;
  });
});

describe('trace context', () => {
  const TRACE = '4bf92f3577b34da6a3ce929d0e0e4736';
  const SPAN = '00f067aa0ba902b7';

  test('OPS-1: a traceparent is read, and written as it was', () => {
    for (const flags of ['00', '01']) {
      const context = parseTraceparent(`00-${TRACE}-${SPAN}-${flags}`, 'a=1');
      expect(context).toEqual({ traceId: TRACE, spanId: SPAN, sampled: flags === '01', traceState: 'a=1' });
      expect(context && traceparentOf(context)).toBe(`00-${TRACE}-${SPAN}-${flags}`);
    }
    expect(parseTraceparent(`00-${TRACE}-${SPAN}-03`)?.sampled).toBe(true);
  });

  test('OPS-1: a later version is read as far as this one goes', () => {
    expect(parseTraceparent(`01-${TRACE}-${SPAN}-01-more`)?.traceId).toBe(TRACE);
    expect(parseTraceparent(`cc-${TRACE}-${SPAN}-01`)?.traceId).toBe(TRACE);
    expect(parseTraceparent(`cc-${TRACE}-${SPAN}-01.more`)).toBeNull();
  });

  test.each([
    undefined,
    '',
    `00-${TRACE}-${SPAN}-01-more`,
    `ff-${TRACE}-${SPAN}-01`,
    `00-${'0'.repeat(32)}-${SPAN}-01`,
    `00-${TRACE}-${'0'.repeat(16)}-01`,
    `00-${TRACE.toUpperCase()}-${SPAN}-01`,
    `00-${TRACE.slice(1)}-${SPAN}-01`,
    `00-${TRACE}-${SPAN}-1`,
    ` 00-${TRACE}-${SPAN}-01`,
  ])('OPS-1: %j is no traceparent', (text) => {
    expect(parseTraceparent(text)).toBeNull();
  });

  test('OPS-1: a new trace has its own id and is not recorded', () => {
    const [one, other] = [newTrace(), newTrace()];
    expect(one.traceId).not.toBe(other.traceId);
    expect(parseTraceparent(traceparentOf(one))).toEqual(one);
    expect(one.sampled).toBe(false);
  });

  test('a tracestate that is too long is not handed on', () => {
    expect(parseTraceparent(`00-${TRACE}-${SPAN}-01`, 'x'.repeat(513))?.traceState).toBeUndefined();
  });
});

describe('tracing settings', () => {
  const TO = { OTEL_EXPORTER_OTLP_ENDPOINT: 'http://collector:4318' };
  const ON: Sampling = { sampler: 'parentbased_always_on', ratio: 1 };

  function sampling(env: Record<string, string>): [Sampling | null, ...string[]] {
    const warnings: string[] = [];
    const settings = parseSettings(tracingSettings, 'RELAY_', env, [tracingRule]);
    return [samplingOf(settings, (problem) => warnings.push(problem)), ...warnings.map((line) => line.split(':')[0]!)];
  }

  test('OPS-1: spans are sent if a collector is configured, with the configured sampler', () => {
    expect(sampling({})).toEqual([null]);
    expect(sampling(TO)).toEqual([ON]);
    expect(sampling({ OTEL_EXPORTER_OTLP_TRACES_ENDPOINT: 'https://c/traces', OTEL_TRACES_SAMPLER: '' })).toEqual([ON]);
    expect(sampling({ ...TO, OTEL_TRACES_SAMPLER: 'ALWAYS_OFF' })).toEqual([{ sampler: 'always_off', ratio: 1 }]);
    expect(sampling({ ...TO, OTEL_TRACES_SAMPLER: 'traceidratio', OTEL_TRACES_SAMPLER_ARG: '0.25' })).toEqual([
      { sampler: 'traceidratio', ratio: 0.25 },
    ]);
  });

  test.each([
    { OTEL_SDK_DISABLED: 'true' },
    { OTEL_SDK_DISABLED: 'True', OTEL_TRACES_SAMPLER: 'xray' },
    { OTEL_TRACES_EXPORTER: 'none' },
    { OTEL_SDK_DISABLED: 'true', OTEL_EXPORTER_OTLP_ENDPOINT: 'collector:4318' },
  ])('OPS-1: with %j no spans are sent', (env) => {
    expect(sampling({ ...TO, ...env })).toEqual([null]);
  });

  test.each([
    ['OTEL_TRACES_SAMPLER', { OTEL_TRACES_SAMPLER: 'xray' }, ON],
    [
      'OTEL_TRACES_SAMPLER',
      { OTEL_TRACES_SAMPLER: 'parentbased_jaeger_remote', OTEL_TRACES_SAMPLER_ARG: 'endpoint=http://agent:14250' },
      ON,
    ],
    [
      'OTEL_TRACES_SAMPLER_ARG',
      { OTEL_TRACES_SAMPLER: 'traceidratio', OTEL_TRACES_SAMPLER_ARG: '25%' },
      { sampler: 'traceidratio', ratio: 1 },
    ],
    ['OTEL_SDK_DISABLED', { OTEL_SDK_DISABLED: '1' }, ON],
    ['OTEL_TRACES_EXPORTER', { OTEL_TRACES_EXPORTER: 'zipkin' }, ON],
    ['OTEL_EXPORTER_OTLP_PROTOCOL', { OTEL_EXPORTER_OTLP_PROTOCOL: 'http/protobuf' }, ON],
  ])('OPS-1: a value of %s that is not known is warned of and passed over: %j', (name, env, expected) => {
    expect(sampling({ ...TO, ...env })).toEqual([expected, name]);
  });

  test('OPS-1: an address that spans cannot be sent to is a problem, and a warning where it is one for gRPC', () => {
    const env = { OTEL_EXPORTER_OTLP_ENDPOINT: 'collector:4317' };
    expect(() => sampling(env)).toThrow('OTEL_EXPORTER_OTLP_ENDPOINT: must be an http or https URL');
    expect(sampling({ ...env, OTEL_EXPORTER_OTLP_PROTOCOL: 'grpc' })).toEqual([
      null,
      'OTEL_EXPORTER_OTLP_PROTOCOL',
      'OTEL_EXPORTER_OTLP_ENDPOINT',
    ]);
  });
});
