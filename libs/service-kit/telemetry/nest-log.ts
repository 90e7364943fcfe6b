import type { LoggerService } from '@nestjs/common';
import type { Level, Logger } from 'pino';

/** These loggers of Nest describe its start, with a line for each module and route. */
const STARTUP_CONTEXTS = ['NestFactory', 'InstanceLoader', 'RoutesResolver', 'RouterExplorer', 'NestApplication'];
const STACK_FRAME = /\n[ \t]+at /;

/**
 * Writes the messages of Nest's `Logger` to the service's log, at their own level. Only those about Nest's start go to
 * debug level. The logger's name becomes `context`, an error `err`, and the text of a stack `stack`. Other arguments
 * are listed in `details`, so that they cannot replace a field such as `level` or `time`.
 */
export class NestLog implements LoggerService {
  readonly #log: Logger;

  constructor(log: Logger) {
    this.#log = log;
  }

  log(message: unknown, ...args: unknown[]): void {
    const isAboutStart = STARTUP_CONTEXTS.includes(args.at(-1) as string);
    this.#write(isAboutStart ? 'debug' : 'info', message, args);
  }

  verbose(message: unknown, ...args: unknown[]): void {
    this.#write('trace', message, args);
  }

  debug(message: unknown, ...args: unknown[]): void {
    this.#write('debug', message, args);
  }

  warn(message: unknown, ...args: unknown[]): void {
    this.#write('warn', message, args);
  }

  error(message: unknown, ...args: unknown[]): void {
    this.#write('error', message, args);
  }

  fatal(message: unknown, ...args: unknown[]): void {
    this.#write('fatal', message, args);
  }

  #write(level: Level, message: unknown, args: unknown[]): void {
    const stack = args.find(isStack);
    const others = args.filter((arg) => arg !== undefined && arg !== stack);
    // Nest passes the logger's name as the last argument.
    const context = typeof others.at(-1) === 'string' ? others.pop() : undefined;
    const err = [message, ...others].find((arg) => arg instanceof Error);
    const isData = typeof message === 'object' && message !== err;
    const details = (isData ? [message, ...others] : others).filter((arg) => arg !== err);
    const fields = { context, err, stack, ...(details.length > 0 && { details }) };
    this.#log[level](fields, isData ? '' : String(message));
  }
}

function isStack(value: unknown): boolean {
  return typeof value === 'string' && STACK_FRAME.test(value);
}
