import { once } from 'node:events';
import { Worker } from 'node:worker_threads';

export interface ExecJob {
  readonly file: string;
  /** Each commits by itself. */
  readonly statements: readonly string[];
  readonly busyTimeoutMs: number;
}

/**
 * Runs statements that take long and cannot be divided, while this thread goes on reading. A write of this thread would
 * block it, so the caller holds its writes back meanwhile. Rejects with the error of SQLite.
 */
export async function execInThread(job: ExecJob): Promise<void> {
  const options = { name: 'statements', workerData: job, execArgv: [] };
  await once(new Worker(new URL('./exec-thread.ts', import.meta.url), options), 'exit');
}
