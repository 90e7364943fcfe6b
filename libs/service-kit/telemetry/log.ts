import { type Logger, type LoggerOptions, pino } from 'pino';
import { contextFields } from './tracing.ts';

export type { Logger } from 'pino';

/**
 * Logs JSON lines to standard output: time, level, service, message and fields, and for work on a request `request_id`
 * and `trace_id`. Event content is only logged at debug level (SEC-2). Lines go through process.stdout, because pino's
 * own destination retries forever at exit when the reader of the pipe is gone, and the process would never end.
 * Without a reader, lines are dropped.
 */
export function createLog(service: string, level: string): Logger {
  dropLinesThatNobodyReads();
  const options: LoggerOptions = {
    level,
    base: { service },
    messageKey: 'message',
    mixin: () => contextFields(),
    timestamp: pino.stdTimeFunctions.isoTime,
    formatters: { level: (label) => ({ level: label }) },
  };
  return pino(options, process.stdout);
}

const ignoreBrokenPipe = (error: NodeJS.ErrnoException) => {
  if (error.code !== 'EPIPE') throw error;
};

function dropLinesThatNobodyReads(): void {
  // Listeners are compared by name, because a test runner loads this module once for each test file, and all of them
  // share one standard output.
  const isHeard = process.stdout.listeners('error').some(({ name }) => name === ignoreBrokenPipe.name);
  if (!isHeard) process.stdout.on('error', ignoreBrokenPipe);
}
