import { statfsSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { fetchPrograms, run } from '@tidemark/tools-services';
import type { StepOptions } from './run-step.ts';
import type { Prerequisite, Step } from './steps.ts';

const DISK_GB_MIN = 15;

/**
 * Downloads the servers, and returns what to do about each prerequisite of the steps that is missing. Throws if
 * something is missing that all steps need.
 */
export async function checkMachine(steps: readonly Step[], options: StepOptions): Promise<Map<Prerequisite, string>> {
  const { root, env } = options;
  for (const folder of [root, tmpdir()]) {
    const { bavail, bsize } = statfsSync(folder);
    if (bavail * bsize < DISK_GB_MIN * 1e9) throw new Error(`no step ran: free ${DISK_GB_MIN} GB in ${folder}`);
  }
  const failed = await fetchPrograms(['quick', 'rest'], env);
  if (failed.length > 0) throw new Error(['no step ran, because programs are missing:', ...failed].join('\n  '));
  const missing = new Map<Prerequisite, string>();
  for (const need of new Set(steps.flatMap(({ needs = [] }) => needs))) {
    if (!(await CHECKS[need].isMet(options))) missing.set(need, CHECKS[need].fix);
  }
  return missing;
}

const CHECKS: Record<Prerequisite, { isMet(options: StepOptions): Promise<boolean>; fix: string }> = {
  docker: {
    isMet: async ({ env }) => env['TIDEMARK_COMPOSE_TEST'] === '1' || responds('docker', 'info', env),
    fix: 'start a Docker engine, or set TIDEMARK_COMPOSE_TEST=1',
  },
  cluster: {
    isMet: async ({ env, ownCluster }) =>
      ownCluster ? !!env['TIDEMARK_CLUSTER_SCRIPT'] : !!env['KUBECONFIG'] && responds('kubectl', 'version', env),
    fix: 'set KUBECONFIG to a dedicated cluster, or set TIDEMARK_CLUSTER_SCRIPT and add --own-cluster',
  },
};

function responds(program: string, command: string, env: NodeJS.ProcessEnv): Promise<boolean> {
  return run(program, [command], { env, timeout: 30_000 }).then(
    () => true,
    () => false,
  );
}
