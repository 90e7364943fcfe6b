import { getHeapStatistics } from 'node:v8';
import { Worker } from 'node:worker_threads';
import { HEAP_SHARE_MAX, type RunningCall, shareRunningCall } from '@tidemark/fold/running-call';
import type { Logger } from '@tidemark/service-kit';

export interface HeapWatchData extends RunningCall {
  /** A call is logged once it has added this much memory to the process. */
  readonly addedBytesMax: number;
}

/**
 * Starts a thread that logs the event at which the user's code is filling the heap. A call can do that before its time
 * limit ends it, and the thread in which it runs then dies without a word.
 */
export function watchHeap(log: Logger): void {
  if (!log.isLevelEnabled('error')) return;
  const addedBytesMax = HEAP_SHARE_MAX * getHeapStatistics().heap_size_limit;
  const workerData: HeapWatchData = { ...shareRunningCall(), addedBytesMax };
  const thread = new Worker(new URL('./heap-watch-thread.ts', import.meta.url), { workerData, execArgv: [] });
  thread.on('error', (error) => log.warn({ err: error }, "the memory of the module's calls is no longer watched"));
  thread.unref();
}
