import type { Clock } from '@tidemark/kernel';
import type { CutPace } from '../lifetime.ts';

const STEP_OPS_MAX = 1000;
/** A cut reads each op twice and then removes it, and has to be faster than appends. */
const STEPS_PER_OP = 4;
const QUIET_MS = 10_000;
/**
 * What batches earn beyond one step goes to the next steps, but not across a pause: beside single appends a run would
 * begin with many large ones.
 */
const CREDIT_OPS_MAX = 40 * STEP_OPS_MAX;
const PAUSE_MS = 1000;

/** A cut without a step for this long has ended or waits for its archive, and gains nothing if appends wait. */
const STALLED_MS = 300;
/** An append waits at most WAIT_MS for so many ops, so a small one never does. */
const [WAIT_OPS, WAIT_MS] = [100, 25];

/** Shares the relay's time between appends and a cut. Appends earn credit, and the steps of the cut spend it. */
export class Pacer {
  readonly #clock: Clock;
  #last: { readonly rowid: bigint; readonly atMs: number } | undefined;
  #credit = 0;
  #calledAtMs = -Infinity;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** Returns the size of a step for the newest rowid: small beside few appends, and large beside many or none. */
  step(rowid: bigint): Omit<CutPace, 'packedOps'> {
    const nowMs = this.#clock.monotonic();
    // An erasure may lower the rowid.
    const appended = Math.max(Number(rowid - (this.#last?.rowid ?? rowid)), 0);
    if (this.#last?.rowid !== rowid) this.#last = { rowid, atMs: nowMs };
    const creditMax = nowMs - this.#calledAtMs < PAUSE_MS ? CREDIT_OPS_MAX : STEP_OPS_MAX;
    const credit = Math.min(this.#credit + STEPS_PER_OP * appended, creditMax);
    const ops = Math.min(credit, STEP_OPS_MAX);
    [this.#credit, this.#calledAtMs] = [credit - ops, nowMs];
    return { ops: nowMs - this.#last.atMs >= QUIET_MS ? STEP_OPS_MAX : ops, isBehind: credit > ops };
  }

  /** Waits after an append of so many ops while a running cut is far behind. */
  async giveWay(ops: number, sleep: (ms: number) => Promise<void>): Promise<void> {
    for (let left = ops; left >= WAIT_OPS; left -= WAIT_OPS) {
      if (this.#credit < CREDIT_OPS_MAX / 2 || this.#clock.monotonic() - this.#calledAtMs >= STALLED_MS) return;
      await sleep(WAIT_MS);
    }
  }
}
