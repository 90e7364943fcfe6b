// The thread of heap-watch.ts. It sleeps until the user's code runs, and then looks at the memory of the process.
import { writeSync } from 'node:fs';
import { workerData } from 'node:worker_threads';
import type { HeapWatchData } from './heap-watch.ts';

/** In this time a loop can allocate about 50 MB. */
const LOOK_MS = 20;
const STDOUT = 1;
const MESSAGE = 'a call of the module is filling the heap at this event: look for an endless loop, or keep less';

const { batch, seq, stream, addedBytesMax } = workerData as HeapWatchData;
const pause = new Int32Array(new SharedArrayBuffer(4));

for (;;) {
  Atomics.wait(batch, 0, 0);
  watchBatch(Atomics.load(batch, 0));
}

/** Returns when that batch has ended. It waits at least once, so that short batches wake this thread seldom. */
function watchBatch(watched: number): void {
  let limitBytes = process.memoryUsage.rss() + addedBytesMax;
  for (;;) {
    Atomics.wait(pause, 0, 0, LOOK_MS);
    if (watched === 0 || Atomics.load(batch, 0) !== watched) return;
    if (process.memoryUsage.rss() < limitBytes) continue;
    logCall();
    limitBytes = Infinity;
  }
}

/** The logger and `process.stdout` need the main thread, which is busy. */
function logCall(): void {
  const [name] = Buffer.from(stream).toString().split('\0');
  const time = new Date().toISOString();
  const line = { level: 'error', time, service: 'fold-worker', stream: name, seq: String(seq[0]), message: MESSAGE };
  try {
    writeSync(STDOUT, `${JSON.stringify(line)}\n`);
  } catch {
    // Nobody reads the log, or its pipe is full.
  }
}
