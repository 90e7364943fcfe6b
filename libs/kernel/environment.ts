/**
 * What code below the apps may use of the outside world: time, randomness, tracing and logging. The apps pass in the
 * real ones, tests and the simulator their own.
 */

export interface Clock {
  /** Wall clock: milliseconds since 1970 UTC. May jump, also backwards; use it only for what is stored or shown. */
  now(): number;
  /** Milliseconds since an arbitrary start; never goes back. Use it for leases and deadlines inside one process. */
  monotonic(): number;
  /** Milliseconds of CPU time that this thread has used. Only a real clock has it. */
  threadCpu?(): number;
}

export interface Sleeper {
  /** Resolves after `ms` milliseconds, or at once when `signal` aborts. Never rejects. */
  sleep(ms: number, signal?: AbortSignal): Promise<void>;
}

export interface Random {
  /** `n` random bytes. */
  bytes(n: number): Uint8Array;
  /** Uniform in [0, 1). */
  fraction(): number;
}

/** Time, timers and randomness together, as code needs them that retries until a deadline. */
export interface Runtime {
  readonly clock: Clock;
  readonly sleeper: Sleeper;
  readonly random: Random;
}

/** Records work as spans of a tracing system. Traces are identified by W3C traceparents. */
export interface Tracer {
  /**
   * Runs `work` and returns or throws what it does. The span is added to each trace in `parents`; without parents, to
   * the trace of the current request. Tracing never fails the work.
   */
  span<T>(name: string, work: () => Promise<T>, parents?: readonly string[]): Promise<T>;
}

export const untraced: Tracer = { span: (_name, work) => work() };

/**
 * Tells the operator what happens; a pino logger fits. No line may hold the content of an op or a record (SEC-2). Code
 * that needs only some levels takes a `Pick` of it.
 */
export interface Logger {
  info(fields: object, message: string): void;
  warn(fields: object, message: string): void;
  error(fields: object, message: string): void;
}
