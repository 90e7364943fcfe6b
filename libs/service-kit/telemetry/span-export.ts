import type { Logger } from './log.ts';
import { samplingOf, type SpanExport, type TracingSettings } from './tracing.ts';

/** null: spans are not exported, and the SDK is not loaded. */
export async function openSpanExport(
  service: string,
  settings: TracingSettings,
  log: Logger,
): Promise<SpanExport | null> {
  const sampling = samplingOf(settings, (problem) => log.warn(problem));
  if (sampling === null) return null;
  const { openOtlp } = await import('./otlp.ts');
  return openOtlp(service, sampling, log);
}
