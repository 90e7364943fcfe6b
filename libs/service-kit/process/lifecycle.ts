import { ADDRESS_IN_USE, asFault, STOP_MESSAGE } from '@tidemark/kernel';
import type { Logger } from '../telemetry/log.ts';
import { SettingsProblem } from '../settings/settings.ts';
import { systemSleeper } from './system.ts';

/** Starts a process. If that fails, prints each problem in one line on standard error and exits with code 1. */
export async function boot(name: string, addressSetting: string, start: () => Promise<void>): Promise<void> {
  try {
    refuseArguments(addressSetting);
    await start();
  } catch (error) {
    for (const line of bootProblems(error)) process.stderr.write(`${name}: ${line}\n`);
    process.exit(1);
  }
}

/** Unknown arguments are errors: whoever passes one expects an effect. */
function refuseArguments(setting: string): void {
  const [argument] = process.argv.slice(2);
  if (argument === undefined) return;
  const hint = `settings are environment variables such as ${setting}; --help lists them`;
  throw new SettingsProblem([`unknown argument ${argument}: ${hint}`]);
}

function bootProblems(error: unknown): readonly string[] {
  if (error instanceof SettingsProblem) return error.problems;
  return [`cannot start: ${asFault(error).message.replaceAll('\n', ' ')}`];
}

/** Names the setting when the operating system refuses its address. */
export async function listening<T>(setting: string, listen: () => Promise<T>): Promise<T> {
  try {
    return await listen();
  } catch (error) {
    const { code, address = '', port } = error as { code?: string; address?: string; port?: number };
    const where = `${setting}: ${address}:${port ?? ''}`;
    if (code === 'EADDRINUSE') throw new SettingsProblem([`${where} ${ADDRESS_IN_USE}`]);
    if (code === 'EACCES') throw new SettingsProblem([`${where} needs a privileged user: choose a port above 1023`]);
    if (code === 'EADDRNOTAVAIL') throw new SettingsProblem([`${where} is not an address of this machine`]);
    if (code === 'ENOTFOUND') throw new SettingsProblem([`${setting}: the host name is unknown`]);
    throw error;
  }
}

/**
 * Signals within this time count as one: a signal to a process group may reach this process twice, when its parent
 * forwards it as well.
 */
const ECHO_MS = 300;

/**
 * Shutdown in one order: readiness off, open work drained, stores closed, exit 0; a second signal exits at once
 * (OPS-3).
 *
 *     SIGTERM ─▶ leaving (/readyz 503, requests are served as before)
 *             ─▶ stopping: HTTP closes when its requests are answered
 *             ─▶ background work stops ─▶ stores close ─▶ exit 0
 *
 * Load balancers notice it late: for `prestopMs` new connections are still accepted, and each connection closes after
 * its next answer.
 */
export class Lifecycle {
  readonly #leaving = new AbortController();
  readonly #stopping = new AbortController();
  readonly #log: Logger;
  readonly #prestopMs: number;
  readonly #drainMs: number;
  #closing: Promise<void> | undefined;
  #close: (() => Promise<void>) | undefined;

  constructor(log: Logger, times: { readonly prestopMs: number; readonly drainMs: number }) {
    this.#log = log;
    this.#prestopMs = times.prestopMs;
    this.#drainMs = times.drainMs;
  }

  /** Aborted when this process has been asked to stop. It no longer wants new requests. */
  get leaving(): AbortSignal {
    return this.#leaving.signal;
  }

  /** Aborted when shutdown begins: long polls end, and background loops stop after their current step. */
  get stopping(): AbortSignal {
    return this.#stopping.signal;
  }

  get draining(): boolean {
    return this.#leaving.signal.aborted;
  }

  /** From now on there are requests to finish and stores to close. */
  serving(close: () => Promise<void>): void {
    this.#close = close;
  }

  /**
   * Shuts down on SIGINT, on SIGTERM, or when the parent process that started this one with an IPC channel has ended or
   * asks for it.
   */
  exitOnSignal(): void {
    let firstMs = 0;
    const stop = (why: string) => {
      if (this.#closing === undefined) {
        firstMs = performance.now();
        this.#closing = this.#shutdown(why);
      } else if (performance.now() - firstMs > ECHO_MS) {
        process.exit(1);
      }
    };
    process.on('SIGINT', () => stop('SIGINT'));
    process.on('SIGTERM', () => stop('SIGTERM'));
    if (process.channel !== undefined && process.channel !== null) {
      process.channel.unref();
      process.on('message', (message) => message === STOP_MESSAGE && stop('the parent process asked'));
      process.on('disconnect', () => stop('the parent process ended'));
    }
  }

  async #shutdown(why: string): Promise<void> {
    this.#log.info({ why, prestop_ms: this.#prestopMs }, 'stopping');
    this.#leaving.abort();
    if (this.#prestopMs > 0 && this.#close !== undefined) await systemSleeper.sleep(this.#prestopMs);
    this.#stopping.abort();
    const late = setTimeout(() => {
      this.#log.error(
        { drain_ms: this.#drainMs },
        'shutdown timed out: open requests or background work did not end in time',
      );
      process.exit(1);
    }, this.#drainMs + 2000);
    late.unref();
    try {
      await this.#close?.();
    } catch (error) {
      this.#log.error({ err: error }, 'shutdown failed');
      process.exit(1);
    }
    this.#log.info('stopped');
    process.exit(0);
  }
}
