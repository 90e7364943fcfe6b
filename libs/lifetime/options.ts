import type { Archive } from '@tidemark/archive';
import { asFault, Fault, type Runtime, NO_RETENTION } from '@tidemark/kernel';
import {
  type ConsumerStore,
  type LifetimeStore,
  type LogLifetime,
  type LogTransfer,
  type OpStore,
  type SeenOp,
  type StreamLifetime,
  untilSaved,
} from '@tidemark/op-store';

/** The dependencies that everything in this package shares. */
export interface LifetimeOptions extends Runtime {
  /** The ops in the database, without those that were cut. */
  readonly database: OpStore;
  readonly lifetime: LifetimeStore;
  /** Missing in a process that only reads the log. */
  readonly consumers?: Pick<ConsumerStore, 'ofStream' | 'save'>;
  /** Shows whether the log is being moved. Only a process that rewrites ops needs it. */
  readonly transfer?: Pick<LogTransfer, 'mark'>;
  /** Null if TIDEMARK_ARCHIVE is not set. */
  readonly archive: Archive | null;
  /**
   * Tells ingest, when an erasure is repeated, that the stream's records are no longer duplicates. Returns false if
   * this relay cannot do that.
   */
  readonly announceErasure?: (stream: string) => Promise<boolean>;
  readonly log: Record<'info' | 'warn', (fields: object, message: string) => void>;
}

/** Returns the lifetime of the log. Throws `conflict` if no relay has enabled the lifetime store. */
export async function enabledLog(lifetime: LifetimeStore): Promise<LogLifetime> {
  const log = await lifetime.log();
  if (log !== null) return log;
  throw new Fault('conflict', `${NO_RETENTION}: set RELAY_RETENTION_FILE or TIDEMARK_ARCHIVE`);
}

/**
 * Saves the changes that `decide` returns, if any, and returns the result. If another process saved first, it calls
 * `decide` again.
 */
export function changeLog(
  lifetime: LifetimeStore,
  decide: (log: LogLifetime) => Partial<LogLifetime> | null,
): Promise<LogLifetime> {
  return untilSaved(async () => {
    const log = await enabledLog(lifetime);
    const changes = decide(log);
    if (changes === null) return log;
    return (await lifetime.saveLog({ ...log, ...changes })) && { ...log, ...changes, version: log.version + 1n };
  });
}

/**
 * Takes or extends the lease that retention and automatic recovery share. Returns it, or null if `name` does not have
 * it. `decide` is that of `changeLog`, and also gets the lease to store, which is null while another relay holds it.
 */
export async function leaseWork(
  { lifetime, clock }: LifetimeOptions,
  name: string,
  leaseMs: number,
  decide: (log: LogLifetime, lease: LogLifetime['worker']) => Partial<LogLifetime> | null,
): Promise<LogLifetime['worker']> {
  const nowMs = clock.now();
  const { worker } = await changeLog(lifetime, (log) => {
    const isTaken = log.worker !== null && log.worker.name !== name && log.worker.untilMs > nowMs;
    return decide(log, isTaken ? null : { name, untilMs: nowMs + leaseMs });
  });
  return worker?.name === name ? worker : null;
}

/** Like `changeLog`, for the lifetime of one stream. */
export function changeStream(
  lifetime: LifetimeStore,
  stream: string,
  decide: (state: StreamLifetime) => Partial<StreamLifetime> | null,
): Promise<StreamLifetime> {
  return untilSaved(async () => {
    const state = await lifetime.stream(stream);
    const changes = decide(state);
    if (changes === null) return state;
    const next = { ...state, ...changes };
    return (await lifetime.save(stream, next)) && { ...next, version: state.version + 1n };
  });
}

/** Like OpStore.readAhead, but the page ends at a hole that may still be filled. */
export async function provedPage(
  { database, lifetime }: Pick<LifetimeOptions, 'database' | 'lifetime'>,
  ...args: Parameters<OpStore['readAhead']>
): Promise<readonly SeenOp[]> {
  const page = await database.readAhead(...args);
  if (lifetime.kind === 'transactional') return page;
  for (const [nth, { seq }] of page.entries()) {
    for (let at = page[nth - 1]?.seq ?? args[1]; at < seq - 1n;) {
      const through = await database.burnedThrough(args[0], at).catch((thrown: unknown) => {
        if (asFault(thrown).code !== 'conflict') throw thrown;
        const fix = 'if the tables were restored, restore the registry to a later second';
        throw new Fault('corrupt', `the ops above seq ${at} were removed, and the registry has no such cut: ${fix}`);
      });
      if (through <= at) return page.slice(0, nth);
      at = through;
    }
  }
  return page;
}

/** Returns the members of a small JSON file, or none if it does not hold an object. */
export function membersOf(text: Buffer | string): Readonly<Record<string, unknown>> {
  try {
    return Object(JSON.parse(text.toString()));
  } catch {
    return {};
  }
}
