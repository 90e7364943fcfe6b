import { spawn } from 'node:child_process';
import { appendFileSync, copyFileSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { OwnFolder } from '@tidemark/tools-services';
import type { Step } from './steps.ts';

export interface StepOptions {
  readonly root: string;
  readonly env: NodeJS.ProcessEnv;
  readonly stop: AbortSignal;
  /** Whether the output also goes to the terminal. */
  readonly echoes?: boolean;
  /** Whether a test that lacks its server is skipped, unless CI is set. By default it fails. */
  readonly allowsMissingServers?: boolean;
  readonly loadImage?: string | undefined;
  readonly ownCluster?: boolean | undefined;
}

export interface Outcome {
  readonly passed: boolean;
  /** Whether it ran no test, or left out one that this machine cannot run. */
  readonly hasSkipped: boolean;
  readonly seconds: number;
}

/** This only ends a hang. The variations can take over two hours on two cores. */
const STEP_MS_MAX = 4 * 3_600_000;
/** How long the output is read after a step's exit. A process that it left behind may keep the pipes open. */
const OUTPUT_MS_MAX = 1000;
/** Jest's number of skipped tests cannot serve, because it includes those that `-t` leaves to other steps. */
const SKIP_LINE = /\bSKIPPED[ :]|^skipped: \d+ tests whose sample data|^0 passed, 0 failed/m;

export const logFileOf = ({ name }: Step): string => `dist/release-logs/${name.replaceAll('/', '-')}.log`;
const failureLogOf = (step: Step): string => logFileOf(step).replace(/log$/, 'failed.log');

/** The step ends with this process, also after `kill -9`. Its log is replaced, but that of its last failure stays. */
export async function runStep(step: Step, options: StepOptions): Promise<Outcome> {
  const logFile = path.join(options.root, logFileOf(step));
  const command = commandOf(step, options);
  mkdirSync(path.dirname(logFile), { recursive: true });
  writeFileSync(logFile, '');
  const write = (output: string | Buffer): void => {
    appendFileSync(logFile, output);
    if (options.echoes) process.stdout.write(output);
  };
  write(`$ ${command.join(' ')}\n`);
  const startedMs = performance.now();
  const passed = await succeeds(command, options, write);
  if (!passed && !options.stop.aborted) copyFileSync(logFile, path.join(options.root, failureLogOf(step)));
  const log = readFileSync(logFile, 'utf8');
  return {
    passed,
    hasSkipped: !step.maySkip && SKIP_LINE.test(log),
    seconds: Math.ceil((performance.now() - startedMs) / 1000),
  };
}

function commandOf({ command, needs }: Step, { loadImage, ownCluster }: StepOptions): readonly string[] {
  if (!needs?.includes('cluster')) return command;
  if (ownCluster) return ['.ci/kubernetes', ...command.slice(command.indexOf('--') + 1)];
  return loadImage === undefined ? command : [...command, '--load-image', loadImage];
}

async function succeeds(
  [program, ...args]: readonly string[],
  { root, env, stop, allowsMissingServers }: StepOptions,
  log: (output: string | Buffer) => void,
): Promise<boolean> {
  const guard = await OwnFolder.make(tmpdir(), 'step');
  // With CI, a missing server is a failure and not a skip. The process group is needed because npm forwards no signal.
  const child = spawn(program!, args, {
    cwd: root,
    env: allowsMissingServers ? env : { ...env, CI: 'true' },
    stdio: ['ignore', 'pipe', 'pipe'],
    detached: true,
  });
  if (child.pid !== undefined) guard.guard(-child.pid, 'SIGINT');
  child.stdout.on('data', log);
  child.stderr.on('data', log);
  child.once('error', (error) => log(`cannot start ${program}: ${error.message}\n`));
  const interrupt = (): void => signalGroup(child.pid, 'SIGINT');
  stop.addEventListener('abort', interrupt);
  if (stop.aborted) interrupt();
  const deadline = setTimeout(() => {
    log('the step hangs, and is killed\n');
    signalGroup(child.pid, 'SIGKILL');
  }, STEP_MS_MAX);
  const closePipes = (): void => {
    child.stdout.destroy();
    child.stderr.destroy();
  };
  child.once('exit', () => setTimeout(closePipes, OUTPUT_MS_MAX).unref());
  const code = await new Promise((resolve) => child.once('close', resolve));
  clearTimeout(deadline);
  stop.removeEventListener('abort', interrupt);
  await guard.remove();
  return code === 0;
}

function signalGroup(pid: number | undefined, signal: NodeJS.Signals): void {
  try {
    if (pid !== undefined) process.kill(-pid, signal);
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code !== 'ESRCH') throw error;
  }
}
