import { statfsSync } from 'node:fs';
import { createServer } from 'node:net';
import { tmpdir } from 'node:os';
import { fetchPrograms, run } from '@tidemark/tools-services';
import type { StepOptions } from './run-step.ts';
import type { Prerequisite, Step } from './steps.ts';

export interface Machine {
  /** What to do about each one that is missing. */
  readonly missing: ReadonlyMap<Prerequisite, string>;
  /** Of what every step uses. A step prints the versions of its servers itself. */
  readonly versions: Readonly<Record<string, string>>;
}

const DISK_GB_MIN = 15;
const PORTS = [8787, 8788, 8789, 8790];

/** Downloads the servers. Throws if something is missing that all steps need. */
export async function checkMachine(steps: readonly Step[], options: StepOptions): Promise<Machine> {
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
  return { missing, versions: { Node: process.versions.node } };
}

const CHECKS: Record<Prerequisite, { isMet(options: StepOptions): Promise<boolean>; fix: string }> = {
  docker: {
    isMet: async ({ env }) => env['TIDEMARK_COMPOSE_TEST'] === '1' || responds('docker', 'info', env),
    fix: 'start a Docker engine, or set TIDEMARK_COMPOSE_TEST=1',
  },
  cluster: {
    isMet: async ({ env, ownCluster }) => ownCluster || (!!env['KUBECONFIG'] && responds('kubectl', 'version', env)),
    fix: 'set KUBECONFIG to a dedicated cluster, or add --own-cluster',
  },
  ports: {
    isMet: async () => (await Promise.all(PORTS.map(isFree))).every(Boolean),
    fix: `free the ports ${PORTS[0]} to ${PORTS.at(-1)}`,
  },
};

function responds(program: string, command: string, env: NodeJS.ProcessEnv): Promise<boolean> {
  return run(program, [command], { env, timeout: 30_000 }).then(
    () => true,
    () => false,
  );
}

function isFree(port: number): Promise<boolean> {
  return new Promise((resolve) => {
    const server = createServer().once('error', () => resolve(false));
    server.listen(port, '127.0.0.1', () => server.close(() => resolve(true)));
  });
}
