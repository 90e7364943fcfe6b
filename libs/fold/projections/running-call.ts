// Tells another thread which event the user's code is working on. That thread can still log it when this one is about
// to run out of memory.

/** All of it is shared memory. */
export interface RunningCall {
  /** Its element is 0 while no code runs, and otherwise differs from batch to batch. Waiters on it are notified. */
  readonly batch: Int32Array;
  readonly seq: BigInt64Array;
  /** The name in UTF-8, up to the first zero. */
  readonly stream: Uint8Array;
}

/** A call that has filled more of the heap when it is ended gets no second attempt, which would be longer. */
export const HEAP_SHARE_MAX = 1 / 8;

const STREAM_BYTES_MAX = 1024;
const BATCHES_MAX = 2 ** 30;
const ENCODER = new TextEncoder();

let running: RunningCall | undefined;
let batches = 0;

/** Nothing is noted before the first call of this. */
export function shareRunningCall(): RunningCall {
  running ??= {
    batch: new Int32Array(new SharedArrayBuffer(4)),
    seq: new BigInt64Array(new SharedArrayBuffer(8)),
    stream: new Uint8Array(new SharedArrayBuffer(STREAM_BYTES_MAX)),
  };
  return running;
}

export function noteBatch(stream: string): void {
  if (running === undefined) return;
  ENCODER.encodeInto(`${stream}\0`, running.stream);
  batches = (batches % BATCHES_MAX) + 1;
  Atomics.store(running.batch, 0, batches);
  Atomics.notify(running.batch, 0);
}

export function noteSeq(seq: bigint): void {
  if (running !== undefined) running.seq[0] = seq;
}

export function noteBatchEnd(): void {
  if (running !== undefined) Atomics.store(running.batch, 0, 0);
}
