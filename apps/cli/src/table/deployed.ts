import { setTimeout as sleep } from 'node:timers/promises';
import { type FoldRules, type TablesReport, tablesReport } from '@tidemark/tables';
import { NEW_CONNECTION, findReplicas, mergeTableFiles, readReplicas } from '../health/replicas.ts';
import type { Api } from '../kit/api.ts';
import { complain, Problem, withProgress } from '../kit/terminal.ts';

/** A worker that misses the notification of a change checks its folder after five seconds. */
const RELOAD_MS = 7000;
const POLL_MS = 200;

/** Whether all fold-workers at the address load these rules within a few seconds. Null if they cannot be asked. */
export async function waitForDeployment(fold: Api, stream: string, rules: FoldRules): Promise<boolean | null> {
  const wanted = tablesReport('', [], [[stream, rules]]).rules[stream];
  const read = () => fold.request<TablesReport>('GET', '/v1/table-files', NEW_CONNECTION);
  try {
    return await withProgress(async (report) => {
      report(`waiting for the fold-workers to load revision ${rules.revision}`);
      const replicas = (await findReplicas(fold)).length;
      for (const endMs = performance.now() + RELOAD_MS; ; await sleep(POLL_MS)) {
        const loaded = await readReplicas<TablesReport>(replicas, read, mergeTableFiles);
        if (loaded.rules[stream] === wanted) return true;
        if (performance.now() > endMs) return false;
      }
    });
  } catch (error) {
    if (!(error instanceof Problem)) throw error;
    complain(`cannot ask the fold-workers for their files: ${error.message}`);
    return null;
  }
}
