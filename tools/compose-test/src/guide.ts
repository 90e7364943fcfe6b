// Runs the first steps of a guide that needs a Docker engine. docs/internals/testing.md has the convention.
import { once } from 'node:events';
import { createServer } from 'node:net';
import path from 'node:path';
import { CONTAINER_GUIDES, missingLine, run, stepsOfPage } from '@tidemark/tools-services';
import type { Bench } from './hands.ts';
import { root } from './images.ts';

const SHELL = path.join(import.meta.dirname, '../guide.sh');
/** The guides publish the services on their default ports. */
const PORTS = [8787, 8788, 8789];
const STEP_MS_MAX = 15 * 60_000;

/** Runs the steps of a guide that uses the default ports. */
export async function followGuide(
  page: string,
  variables: Readonly<Record<string, string>>,
  bench: Bench,
  signal: AbortSignal,
): Promise<void> {
  for (const port of PORTS) await requireFree(port, page);
  await runSteps(page, variables, bench, signal);
}

/** Runs each block in a shell of its own, in the root of the repository. Throws if it fails or lacks an output line. */
export async function runSteps(
  page: string,
  variables: Readonly<Record<string, string>>,
  { engine, step }: Bench,
  signal: AbortSignal,
): Promise<void> {
  const steps = stepsOfPage(root, page);
  if (steps.length === 0) throw new Error(`${page} has no block "sh first-steps"`);
  const env = { ...engine.env, ...variables, GUIDE_HOST_NETWORK: String(engine.own) };
  for (const { line, commands, output } of steps) {
    step(`${page}:${line}: ${commands.split('\n')[0]}`);
    const script = `source "$0"\n${commands}`;
    const printed = await run('bash', ['-c', script, SHELL], { cwd: root, env, signal, timeout: STEP_MS_MAX });
    const missing = missingLine(output, printed);
    if (missing !== null) throw new Error(`${page}:${line} did not print ${missing}, but:\n${printed}`);
  }
}

/** Follows docker/README.md in a Compose project of its own, to leave a developer's containers and volumes alone. */
export async function followComposeGuide(bench: Bench, signal: AbortSignal): Promise<void> {
  const project = `tidemark-guide-${process.pid}`;
  const compose = ['docker', 'compose', '--project-name', project, '--file', path.join(root, 'docker/compose.yaml')];
  bench.guardian.hold({ env: bench.engine.env, compose });
  await bench.servers;
  await followGuide(CONTAINER_GUIDES.compose, { COMPOSE_PROJECT_NAME: project }, bench, signal);
}

/** Otherwise the guide's event would go to the program that has the port. */
async function requireFree(port: number, page: string): Promise<void> {
  const listener = createServer().listen(port, '127.0.0.1');
  await once(listener, 'listening').catch((cause: unknown) => {
    throw new Error(`${page} needs the port ${port}: stop the program that listens there`, { cause });
  });
  await once(listener.close(), 'close');
}
