import { AsyncLocalStorage } from 'node:async_hooks';
import { type Sleeper, type Tracer, withTimeout } from '@tidemark/kernel';
import type { FastifyReply, FastifyRequest } from 'fastify';
import type { Logger } from 'pino';
import { z } from 'zod';
import type { Settings, SettingsRule, SettingsShape } from '../settings/settings.ts';
import { systemRandom } from '../process/system.ts';

/** A unit of work in a recorded trace. */
interface Span {
  readonly trace: TraceContext;
  end(failed: boolean, attributes?: Readonly<Record<string, string | number>>): void;
}

/** Sends spans to a collector. */
export interface SpanExport {
  /** If `parent` is null, the span starts a new trace. */
  start(name: string, parent: TraceContext | null, kind: 'server' | 'internal'): Span;
  /** Sends the remaining spans. */
  close(): Promise<void>;
}

/** Maximum number of spans for one page or batch, which may contain events of as many requests. */
const PARENTS_MAX = 500;
const CLOSE_MS_MAX = 1500;
/** These routes are requested all the time, and their traces are of no interest. */
const UNTRACED = new Set(['/livez', '/readyz', '/metrics']);

/**
 * The traces of one process (OPS-1). Each request belongs to the trace in its headers, or to a new one. Work on it runs
 * in its context, so that log lines have the trace id. Without an exporter the trace is passed on as it came.
 */
export class Tracing implements Tracer {
  readonly #export: SpanExport | null;
  readonly #log: Logger;
  readonly #spans = new WeakMap<FastifyRequest, Span>();

  constructor(spanExport: SpanExport | null, log: Logger) {
    this.#export = spanExport;
    this.#log = log;
  }

  begin(request: FastifyRequest): RequestContext {
    const context = traceOf(request);
    if (this.#export === null) return context;
    const route = request.routeOptions.url ?? 'no route';
    if (UNTRACED.has(route)) return context;
    const span = this.#export.start(`${request.method} ${route}`, context.handedOn ? context.trace : null, 'server');
    this.#spans.set(request, span);
    return { ...context, trace: span.trace, handedOn: context.handedOn || span.trace.sampled };
  }

  end(request: FastifyRequest, reply: FastifyReply): void {
    this.#spans.get(request)?.end(reply.statusCode >= 500, {
      'http.request.method': request.method,
      'http.route': request.routeOptions.url ?? '',
      'http.response.status_code': reply.statusCode,
      'tidemark.request_id': request.id,
    });
  }

  async span<T>(name: string, work: () => Promise<T>, parents: readonly string[] = []): Promise<T> {
    const traces = this.#tracesOf(parents);
    const spans = traces.map((trace) => this.#export?.start(name, trace, 'internal'));
    let failed = true;
    try {
      // A context has one trace. Log lines of work for several traces have none.
      const [trace] = spans.map((span, at) => span?.trace ?? traces[at]);
      const result = await (trace !== undefined && spans.length === 1
        ? storage.run({ ...currentContext(), trace, handedOn: true }, work)
        : work());
      failed = false;
      return result;
    } finally {
      for (const span of spans) span?.end(failed);
      if (parents.length > 0)
        this.#log.debug({ span: name, trace_ids: traces.map(({ traceId }) => traceId), failed }, 'traced');
    }
  }

  /**
   * Sends the remaining spans, with a short time limit so that the shutdown does not wait for the collector. Never
   * rejects.
   */
  async close(sleeper: Sleeper): Promise<void> {
    if (this.#export === null) return;
    const sent = this.#export
      .close()
      .catch((error: unknown) => this.#log.warn({ err: error }, 'the remaining spans could not be sent'));
    await withTimeout(sleeper, CLOSE_MS_MAX, sent);
  }

  /** The given traces, by default that of the current context. */
  #tracesOf(parents: readonly string[]): readonly TraceContext[] {
    const current = currentContext();
    if (parents.length === 0) return current === undefined ? [] : [current.trace];
    return parents.slice(0, PARENTS_MAX).flatMap((parent) => parseTraceparent(parent) ?? []);
  }
}

/** The traceparent to pass on with the request's work; undefined when only this service's log knows the trace. */
export function traceparentFor(request: FastifyRequest): string | undefined {
  const { workContext: context } = request;
  return context?.handedOn === true ? traceparentOf(context.trace) : undefined;
}

/** Context of all work on one request. */
interface RequestContext {
  /** undefined for background work. */
  readonly requestId?: string;
  readonly trace: TraceContext;
  /** Whether others know the trace: it came with the request, or its spans are exported. */
  readonly handedOn: boolean;
}

declare module 'fastify' {
  interface FastifyRequest {
    /** undefined before the first hook. */
    workContext: RequestContext | undefined;
  }
}

const storage = new AsyncLocalStorage<RequestContext>();

const currentContext = (): RequestContext | undefined => storage.getStore();

/** The context as fields of a log line; a new object on each call. */
export function contextFields(context = currentContext()): Record<string, string> {
  if (context === undefined) return {};
  const { requestId, trace } = context;
  return { ...(requestId !== undefined && { request_id: requestId }), trace_id: trace.traceId };
}

/** The fields of a log line about this request, also outside of its context. */
export function logFieldsOf(request: FastifyRequest): Record<string, string> {
  return { ...contextFields(request.workContext), request_id: request.id };
}

/** The context of a request, with the trace in its headers or a new one (OPS-1). */
export function traceOf(request: FastifyRequest): RequestContext {
  const { traceparent, tracestate } = request.headers;
  const state = Array.isArray(tracestate) ? tracestate.join(',') : tracestate;
  const given = parseTraceparent(Array.isArray(traceparent) ? undefined : traceparent, state);
  return { requestId: request.id, trace: given ?? newTrace(), handedOn: given !== null };
}

/** Runs `work`, and whatever it starts, in the context of the request. */
export function inContextOf(request: FastifyRequest, context: RequestContext, work: () => void): void {
  request.workContext = context;
  storage.run(context, work);
}

/** A position in a trace, as defined by W3C Trace Context. */
export interface TraceContext {
  /** 32 hex digits. */
  readonly traceId: string;
  /** 16 hex digits: the parent span of new work. */
  readonly spanId: string;
  /** Whether the trace is recorded. */
  readonly sampled: boolean;
  /** Vendor-specific data, passed on unchanged. */
  readonly traceState: string | undefined;
}

const TRACEPARENT = /^(?!ff)([0-9a-f]{2})-(?!0{32})([0-9a-f]{32})-(?!0{16})([0-9a-f]{16})-([0-9a-f]{2})(-.*)?$/;
const TRACESTATE_CHARS_MAX = 512;

/** null when the traceparent is not valid. Of a later version, the part that this one defines is read. */
export function parseTraceparent(text: string | undefined, traceState?: string): TraceContext | null {
  if (text === undefined) return null;
  const [, version, traceId = '', spanId = '', flags = '', more] = TRACEPARENT.exec(text) ?? [];
  if (version === undefined || (version === '00' && more !== undefined)) return null;
  const sampled = (Number.parseInt(flags, 16) & 1) === 1;
  const kept = traceState !== undefined && traceState.length <= TRACESTATE_CHARS_MAX ? traceState : undefined;
  return { traceId, spanId, sampled, traceState: kept };
}

export function traceparentOf({ traceId, spanId, sampled }: TraceContext): string {
  return `00-${traceId}-${spanId}-${sampled ? '01' : '00'}`;
}

/** Random hex digits for the next traces. */
let digits = '';

/** Starts a trace that is not recorded. */
export function newTrace(): TraceContext {
  if (digits === '') digits = Buffer.from(systemRandom.bytes(24 * 64)).toString('hex');
  const trace = { traceId: digits.slice(0, 32), spanId: digits.slice(32, 48), sampled: false, traceState: undefined };
  digits = digits.slice(48);
  return trace;
}

const SAMPLERS = [
  'always_on',
  'always_off',
  'traceidratio',
  'parentbased_always_on',
  'parentbased_always_off',
  'parentbased_traceidratio',
] as const;
const SAMPLER = 'parentbased_always_on';
const ENDPOINTS = ['OTEL_EXPORTER_OTLP_ENDPOINT', 'OTEL_EXPORTER_OTLP_TRACES_ENDPOINT'] as const;

const text = () => z.string().optional();

/**
 * The standard variables that are read here; the exporter reads the other OTEL_EXPORTER_OTLP_... variables itself.
 * Platforms set them for all programs alike, so an unknown value is ignored with a warning, as OpenTelemetry specifies.
 */
export const tracingSettings = {
  OTEL_SDK_DISABLED: text().describe('`true`: do not send spans'),
  OTEL_TRACES_EXPORTER: text().describe('`none`: do not send spans; `otlp` is the only exporter'),
  OTEL_EXPORTER_OTLP_ENDPOINT: text().describe('OTLP/HTTP collector URL; unset: no tracing'),
  OTEL_EXPORTER_OTLP_TRACES_ENDPOINT: text().describe('the same for traces only, including the path'),
  OTEL_EXPORTER_OTLP_PROTOCOL: text().describe('protocol for spans; only `http/json` is supported'),
  OTEL_EXPORTER_OTLP_TRACES_PROTOCOL: text().describe('the same for traces only; takes precedence'),
  OTEL_TRACES_SAMPLER: text().describe(`which traces are recorded; unset: ${SAMPLER}`),
  OTEL_TRACES_SAMPLER_ARG: text().describe('share of traces, 0 to 1, for the traceidratio samplers; unset: 1'),
} satisfies SettingsShape;

export type TracingSettings = Settings<typeof tracingSettings>;

export interface Sampling {
  readonly sampler: (typeof SAMPLERS)[number];
  /** The ratio from 0 to 1, for the samplers whose names end in traceidratio. */
  readonly ratio: number;
}

type Given = Partial<TracingSettings>;

/** When spans are to be sent, the collector must have an http or https URL. */
export const tracingRule: SettingsRule = (given: Given) =>
  !wantsSpans(given) || protocolOf(given) === 'grpc'
    ? []
    : ENDPOINTS.filter((name) => given[name] !== undefined && !isHttp(given[name])).map(
        (name) => `${name}: must be an http or https URL, not ${JSON.stringify(given[name])}`,
      );

/** Returns null if spans are not sent. `warn` is called for each ignored value. */
export function samplingOf(given: Given, warn: (problem: string) => void): Sampling | null {
  const ignore = (name: keyof TracingSettings, instead: string) =>
    warn(`${name}: ${JSON.stringify(given[name])} is not supported; ${instead}`);
  if (!['true', 'false', undefined].includes(lower(given.OTEL_SDK_DISABLED)))
    ignore('OTEL_SDK_DISABLED', 'false is used');
  if (!wantsSpans(given)) return null;
  if (!exportersOf(given).includes('otlp')) ignore('OTEL_TRACES_EXPORTER', 'otlp is used');
  const protocol = protocolOf(given) ?? 'http/json';
  if (protocol !== 'http/json') warn(`OTEL_EXPORTER_OTLP_PROTOCOL: "${protocol}" is not supported; http/json is used`);
  // A gRPC endpoint may have no scheme.
  const endpoint = ENDPOINTS.find((name) => given[name] !== undefined && !isHttp(given[name]));
  if (endpoint !== undefined) {
    ignore(endpoint, 'spans are not sent: it must be an http or https URL');
    return null;
  }
  const sampler = SAMPLERS.find((name) => name === (lower(given.OTEL_TRACES_SAMPLER) ?? SAMPLER));
  if (sampler === undefined) ignore('OTEL_TRACES_SAMPLER', `${SAMPLER} is used`);
  if (sampler?.endsWith('traceidratio') !== true) return { sampler: sampler ?? SAMPLER, ratio: 1 };
  const { OTEL_TRACES_SAMPLER_ARG: share = '1' } = given;
  const ratio = share.trim() === '' ? NaN : Number(share);
  if (ratio >= 0 && ratio <= 1) return { sampler, ratio };
  ignore('OTEL_TRACES_SAMPLER_ARG', '1 is used: it must be a number from 0 to 1');
  return { sampler, ratio: 1 };
}

function wantsSpans(given: Given): boolean {
  if (lower(given.OTEL_SDK_DISABLED) === 'true' || exportersOf(given).includes('none')) return false;
  return ENDPOINTS.some((name) => given[name] !== undefined);
}

const exportersOf = ({ OTEL_TRACES_EXPORTER: names = 'otlp' }: Given): string[] =>
  names.split(',').map((name) => name.trim().toLowerCase());

const protocolOf = (given: Given): string | undefined =>
  lower(given.OTEL_EXPORTER_OTLP_TRACES_PROTOCOL ?? given.OTEL_EXPORTER_OTLP_PROTOCOL);

const isHttp = (url: string): boolean => /^https?:\/\//i.test(url) && URL.canParse(url);

const lower = (word: string | undefined): string | undefined => word?.trim().toLowerCase();
