import { asFault, withTimeout } from '@tidemark/kernel';
import type { OpStore } from '@tidemark/op-store';
import { EmittedErasure } from '@tidemark/relay';
import type { SimProcess } from '../scheduler/sim-process.ts';
import type { FoldWorld } from './fold-world.ts';

const AGAIN_MS = 300;
/** A worker that has died never responds. */
const PATIENCE_MS = 8000;

/**
 * Erases one stream at a time, as `tidemark erase` does: first its log, and then its views. If the workers sweep, it
 * sometimes erases only the log, as an application does, and waits until they have followed.
 */
export class Eraser {
  done = true;
  readonly #fold: FoldWorld;
  readonly #process: SimProcess;
  readonly #log: OpStore;

  constructor(fold: FoldWorld) {
    this.#fold = fold;
    this.#process = fold.world.process('eraser');
    this.#log = fold.world.store(this.#process);
  }

  async erase(stream: string): Promise<void> {
    const { judge, hosts, touched, world, plan } = this.#fold;
    const head = judge.head(stream);
    this.done = false;
    await this.#repeat(() => this.#eraseLog(stream, head));
    let floor = await this.#repeat(() => this.#log.floor(stream));
    const eraseViews = async (): Promise<true | null> => {
      const { operator } = hosts[world.scheduler.choices.pick(hosts.length)]!;
      try {
        return (await operator!.erase(stream, floor)).isDone || null;
      } catch (thrown) {
        // An attempt that was given up can end later, and at a higher head. The refusal tells an operator so.
        if (asFault(thrown).code === 'conflict') floor = await this.#log.floor(stream);
        throw thrown;
      }
    };
    const awaitWorkers = async (): Promise<true | null> => judge.start(stream) >= floor || null;
    const isLeft = plan.sweepMs > 0 && world.scheduler.choices.pick(2) === 0;
    // A log that had only burned seqs has no erasure for the views to follow.
    if (floor > 0n) await this.#repeat(isLeft ? awaitWorkers : eraseViews);
    judge.erased(stream, floor);
    touched.add(stream);
    this.done = true;
  }

  async #eraseLog(stream: string, head: bigint): Promise<bigint> {
    const emitted = this.#fold.plan.emits ? new EmittedErasure(this.#log, [stream]) : null;
    await emitted?.prepare([head]);
    const erased = await this.#log.erase(stream, head);
    await emitted?.finish();
    return erased;
  }

  /** Repeats the step while it fails, hangs or returns null. */
  async #repeat<T>(step: () => Promise<T | null>): Promise<T> {
    for (;;) {
      const result = await withTimeout(this.#process, PATIENCE_MS, step()).catch(() => null);
      if (result !== null) return result;
      await this.#process.sleep(AGAIN_MS);
    }
  }
}
