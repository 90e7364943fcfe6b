import { withTimeout } from '@tidemark/kernel';
import type { OpStore } from '@tidemark/op-store';
import type { SimProcess } from '../scheduler/sim-process.ts';
import type { FoldWorld } from './fold-world.ts';

const AGAIN_MS = 300;
/** A worker that has died never responds. */
const PATIENCE_MS = 8000;

/** An operator who erases one stream at a time, as `tidemark erase` does: first its log, and then its views. */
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
    const { judge, hosts, touched, world } = this.#fold;
    const head = judge.head(stream);
    this.done = false;
    await this.#repeat(() => this.#log.erase(stream, head));
    const floor = await this.#repeat(() => this.#log.floor(stream));
    const eraseViews = async (): Promise<true | null> => {
      const { operator } = hosts[world.scheduler.choices.pick(hosts.length)]!;
      return (await operator!.erase(stream, floor)).isDone || null;
    };
    // A log that had only burned seqs has no erasure for the views to follow.
    if (floor > 0n) await this.#repeat(eraseViews);
    judge.erased(stream, floor);
    touched.add(stream);
    this.done = true;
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
