import { asFault, Fault, type FaultCode, type Random } from '@tidemark/kernel';
import { encodeState, type LogFiller, type LogLifetime, NEW_LOG } from '@tidemark/op-store';
import type { ComparisonProgress } from './compare-stream.ts';
import { copyConsumers } from './consumers.ts';
import type { MoveEnds } from './ends.ts';
import { baseOf, joinMove, type Marks, recognisedBase, saveMark, unseal } from './marks.ts';
import { pass } from './pass.ts';

export interface MoveOptions extends MoveEnds {
  readonly random: Random;
  /** If false, the run only copies and compares, and the source remains the log. */
  readonly finishes: boolean;
  /** Stored by the write that opens the target, and returned with `already_moved`. */
  readonly note?: string;
  /**
   * Called when everything is copied that can be copied while the services run. It is not called if an earlier run has
   * sealed the source.
   */
  beforeSeal?(): Promise<void>;
  /** Called when both logs are equal and neither accepts writes. Later runs call it again until the target is open. */
  beforeOpen?(): Promise<void>;
  /** Called after each page and each stream. */
  onProgress?(progress: MoveProgress): void;
  /** Ends the move after the current pages, with the fault `deadline`. */
  readonly signal?: AbortSignal;
}

export interface MoveCounts {
  /** The number of streams that the current pass has finished. */
  readonly streams: number;
  /** The number of ops that this run has written, and the number that it has found equal in both logs. */
  readonly copiedOps: number;
  readonly comparedOps: number;
}

export interface MoveProgress extends MoveCounts {
  /** `copy` is the pass while the services run, and `rest` is the pass after the seal. Both compare what they copy. */
  readonly phase: 'copy' | 'seal' | 'rest';
}

export interface Moved extends MoveCounts {
  /**
   * `copied`: the source is still the log. `moved`: the target is. `already_moved`: an earlier run has ended the move.
   */
  readonly kind: 'copied' | 'moved' | 'already_moved';
  /** With `already_moved`, the note of the run that finished the move. */
  readonly note?: string | undefined;
}

/**
 * Copies the log to an empty store, or resumes an earlier run. Faults: `conflict` (the stores do not belong together),
 * `invalid` (names what the target cannot hold; the source is not sealed), `corrupt` (the logs differ).
 *
 *     copy and compare ─▶ seal the source ─▶ copy and compare the rest ─▶ open the target
 *                         └────────────── no store takes writes ──────────────┘
 *
 * In SQLite and Postgres, triggers refuse every write to a sealed log. On DynamoDB the move waits 30 seconds, after
 * which every relay must recheck the seal before it appends.
 *
 * The process may die at any point. All that the next run needs to know is in the two stores.
 */
export async function moveLog(options: MoveOptions): Promise<Moved> {
  const marks = await joinMove(options, options.random);
  // Raising the version stops the writes of any other run. It also completes a fence that a dead run left half done.
  const target = await saveMark(options.target, marks.target, marks.target.state);
  if (target.state === 'filled')
    return { kind: 'already_moved', note: target.note, streams: 0, copiedOps: 0, comparedOps: 0 };
  return new Move(options, { ...marks, target }).run();
}

class Move {
  readonly #options: MoveOptions;
  readonly #filler: LogFiller;
  readonly #compared = new Map<string, ComparisonProgress>();
  readonly #counts = { streams: 0, copiedOps: 0, comparedOps: 0 };
  #marks: Marks;
  #phase: MoveProgress['phase'] = 'copy';
  #enabling: Promise<void> | null = null;

  constructor(options: MoveOptions, marks: Marks) {
    this.#options = options;
    this.#marks = marks;
    this.#filler = options.target.transfer.filler(marks.target);
  }

  async run(): Promise<Moved> {
    const { source, target, finishes, note, beforeSeal, beforeOpen } = this.#options;
    const wasSealed = this.#marks.source.state === 'sealed';
    if (wasSealed && !finishes)
      throw new Fault('conflict', `${source.name} is sealed already: finish the move, or unseal it`);
    // Postgres refuses ops below the base of a timeline, so the target gets the timelines last.
    if ((await target.lifetime.log()) !== null) await this.#enable();
    if (!wasSealed) {
      await this.#copy();
      if (!finishes) return { kind: 'copied', ...this.#counts };
      await beforeSeal?.();
      await source.lifetime.beginTimeline();
    }
    await this.#seal();
    await this.#rest();
    await beforeOpen?.();
    await saveMark(target, { ...this.#marks.target, ...(note !== undefined && { note }) }, 'filled');
    return { kind: 'moved', ...this.#counts };
  }

  async #copy(): Promise<void> {
    try {
      this.#assertTimeline(await recognisedBase(this.#options.source));
      await this.#pass('copy');
      await copyConsumers(this.#options, this.#marks.target);
    } catch (thrown) {
      throw withFix(thrown);
    }
  }

  async #seal(): Promise<void> {
    const { source } = this.#options;
    this.#phase = 'seal';
    this.#report();
    this.#marks = { ...this.#marks, source: await saveMark(source, this.#marks.source, 'sealed') };
    await source.transfer.drain();
  }

  /**
   * Copies the rest after the seal. A fault that another run would not fix removes the seal, so that the services can
   * continue.
   */
  async #rest(): Promise<void> {
    try {
      this.#assertTimeline(await baseOf(this.#options.source));
      const { isCut } = await this.#pass('rest');
      await copyConsumers(this.#options, this.#marks.target);
      await this.#copyLog(isCut);
    } catch (thrown) {
      if (!(asFault(thrown).code in FIXES)) throw thrown;
      await unseal(this.#options, this.#marks);
      throw withFix(thrown);
    }
  }

  #pass(phase: 'copy' | 'rest'): ReturnType<typeof pass> {
    const { source, target } = this.#options;
    this.#phase = phase;
    this.#counts.streams = 0;
    const count = (what: keyof MoveCounts, more: number): void => {
      this.#counts[what] += more;
      this.#report();
    };
    return pass({
      source,
      target,
      filler: this.#filler,
      compared: this.#compared,
      isSealed: phase === 'rest',
      base: this.#marks.source.base,
      enable: () => this.#enable(),
      count,
      onStream: () => count('streams', 1),
    });
  }

  /**
   * Copies the log's own state. The id and the run make the target the owner of the archive, and the timelines let it
   * serve old cursors.
   */
  async #copyLog(isCut: boolean): Promise<void> {
    const { source, target } = this.#options;
    const log = await source.lifetime.log();
    if (log === null) return;
    await this.#filler.putLog(portable(log), isCut);
    const copy = await target.lifetime.log();
    if (copy === null || encodeState(portable(copy)) !== encodeState(portable(log)))
      throw new Fault('corrupt', 'the logs differ in their timelines or their archive');
  }

  #enable(): Promise<void> {
    return (this.#enabling ??= this.#filler.putLog(NEW_LOG, false));
  }

  /** The target may have ops that a restore or a failover of the source has lost. */
  #assertTimeline(base: bigint): void {
    if (base === this.#marks.source.base) return;
    const what = `${this.#options.source.name} was restored or failed over since the move began`;
    throw new Fault('corrupt', what);
  }

  #report(): void {
    const { signal, onProgress } = this.#options;
    if (signal?.aborted) throw new Fault('deadline', 'the move was interrupted: run it again', { outcome: 'partly' });
    onProgress?.({ phase: this.#phase, ...this.#counts });
  }
}

const FIXES: Partial<Record<FaultCode, string>> = {
  invalid:
    'the source is still the log: unless another fix is named, choose another target, or archive these ops ' +
    'and run the move again; erase their stream only if you can import all its events again',
  corrupt: 'the source is still the log: move to an empty store, and remove this target if it has nothing else',
};

function withFix(thrown: unknown): unknown {
  const { code, message } = asFault(thrown);
  return code in FIXES ? new Fault(code, `${message}; ${FIXES[code]}`, { cause: thrown }) : thrown;
}

const OF_DYNAMODB = ['opsId', 'registryId', 'isPaused'];

/** Removes what belongs to one store: its ids, its version, and the lease of a relay on it. */
function portable(log: LogLifetime): LogLifetime {
  const members = Object.entries(log).filter(([name]) => !OF_DYNAMODB.includes(name));
  return { ...NEW_LOG, ...Object.fromEntries(members), version: 0n, worker: null };
}
