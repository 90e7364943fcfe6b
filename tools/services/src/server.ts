import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { closeSync, openSync, readFileSync } from 'node:fs';
import type { Socket } from 'node:net';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { freePort } from './free-port.ts';
import type { OwnFolder } from './own-folder.ts';
import { descendantsOf, isAlive, isStopped, killTree, type ProcessEntry } from './process-tree.ts';

export interface ServerPlan {
  readonly name: string;
  readonly endpoint: string;
  /** Holds everything that the server writes. */
  readonly folder: OwnFolder;
  readonly file: string;
  readonly args: readonly string[];
  /** Default: that of this process. */
  readonly env?: NodeJS.ProcessEnv;
  readonly owner?: { readonly uid: number; readonly gid: number } | undefined;
  /** Asks the server for a clean end. */
  readonly stopSignal: NodeJS.Signals;
  /** Ends it fast when we are gone, without leaving children or shared memory behind. */
  readonly dropSignal: NodeJS.Signals;
  /** Resolves once the server answers in its own protocol; rejects while it does not. */
  answers(): Promise<void>;
}

/** One start of a server. */
interface Run {
  readonly child: ChildProcess;
  /** The processes that were killed with it. */
  readonly descendants: ProcessEntry[];
  /** The process has ended, and so has every process that inherited its pipe. */
  isClosed: boolean;
}

const readyWithinMs = 30_000;
const stopWithinMs = 10_000;
const goneWithinMs = 20_000;
const portAttempts = 3;

/** Starts a server on a free port; with another one when somebody took that port in between. */
export async function startOnFreePort(folder: OwnFolder, plan: (port: number) => Promise<ServerPlan>): Promise<Server> {
  for (let attempt = 1; ; attempt += 1) {
    const server = new Server(await plan(await freePort()));
    try {
      await server.restart();
      return server;
    } catch (error) {
      if (attempt < portAttempts) continue;
      await folder.remove();
      throw error;
    }
  }
}

/** One server process of ours. Its port and data survive `crash()` and `restart()`; `stop()` ends both. */
export class Server {
  readonly #plan: ServerPlan;
  #run: Run | undefined;

  constructor(plan: ServerPlan) {
    this.#plan = plan;
  }

  get endpoint(): string {
    return this.#plan.endpoint;
  }

  get folder(): string {
    return this.#plan.folder.path;
  }

  /** undefined while it does not run. */
  get pid(): number | undefined {
    return this.#run && isRunning(this.#run.child) ? this.#run.child.pid : undefined;
  }

  /** Its process and all descendants, such as the backends of Postgres. */
  get pids(): number[] {
    const { pid } = this;
    return pid === undefined ? [] : [pid, ...descendantsOf(pid).map((entry) => entry.pid)];
  }

  /** kill -9 of the process and all its descendants. Resolves when all are gone. */
  async crash(): Promise<void> {
    await this.#end(this.#run, 'SIGKILL');
  }

  /** A clean end that keeps its files, for a `restart()`. */
  async shutDown(): Promise<void> {
    await this.#end(this.#run, this.#plan.stopSignal);
  }

  /** Starts the process on its port and data once the old processes are gone. Resolves when it is ready. */
  async restart(): Promise<void> {
    if (this.#run !== undefined) await this.crash();
    const run = this.#spawn();
    const failure = await this.#untilReady(run.child);
    if (failure === undefined) return;
    await this.#end(run, 'SIGKILL');
    throw new Error(`${this.#plan.name} did not start: ${failure}\n${this.#lastWords()}`);
  }

  /** Stops it in the middle of whatever it does; its sockets stay open and silent until it goes on. */
  async pause(): Promise<void> {
    this.#run?.child.kill('SIGSTOP');
    // One thread gets the signal. Until that one is scheduled, the others still serve requests.
    while (this.pid !== undefined && !isStopped(this.pid)) await sleep(1);
  }

  resume(): void {
    this.#run?.child.kill('SIGCONT');
  }

  /** A clean end, by force after a bound; removes the server's files. A second call does nothing. */
  async stop(): Promise<void> {
    await this.#end(this.#run, this.#plan.stopSignal).finally(() => this.#plan.folder.remove());
  }

  #spawn(): Run {
    const { file, args, env, folder, owner, dropSignal } = this.#plan;
    const log = openSync(this.#logFile, 'a');
    // Nothing is written to the pipe. Its end shows that all children are gone, also if their parent died before them.
    const stdio = ['ignore', log, log, 'pipe'] as const;
    // A session of its own, so that Ctrl-C in a terminal reaches us alone and we decide the order of things.
    const child = spawn(file, args, { cwd: folder.path, env, detached: true, stdio: [...stdio], ...owner });
    closeSync(log);
    child.unref();
    (child.stdio[3] as Socket | null)?.unref();
    if (child.pid !== undefined) folder.guard(child.pid, dropSignal);
    const run: Run = { child, descendants: [], isClosed: false };
    child.once('close', () => (run.isClosed = true));
    return (this.#run = run);
  }

  /** Answers why the server is not ready, when it has ended or a bound has passed. */
  async #untilReady(child: ChildProcess): Promise<string | undefined> {
    let failure: string | undefined;
    child.once('error', (error) => (failure = error.message));
    child.once('exit', (code, signal) => (failure = `it ended with ${signal ?? `code ${code}`}`));
    const deadline = performance.now() + readyWithinMs;
    for (;;) {
      const refusal = await this.#plan.answers().then(
        () => undefined,
        (error: unknown) => `no answer within ${readyWithinMs} ms (${String(error)})`,
      );
      // The exit counts first: what answered may be another server that holds the port.
      if (failure !== undefined || refusal === undefined) return failure;
      if (performance.now() > deadline) return refusal;
      await sleep(20);
    }
  }

  async #end(run: Run | undefined, signal: NodeJS.Signals): Promise<void> {
    if (run === undefined) return;
    if (isRunning(run.child)) await endProcess(run, signal);
    if (this.#run === run) this.#plan.folder.release();
    // Postgres refuses to start as long as one old backend is attached to its shared memory.
    const deadline = performance.now() + goneWithinMs;
    while (!run.isClosed || run.descendants.some(isAlive)) {
      if (performance.now() > deadline)
        throw new Error(`${this.#plan.name} has ended, but a child of it still runs after ${goneWithinMs} ms`);
      await sleep(5);
    }
    if (this.#run === run) this.#run = undefined;
  }

  get #logFile(): string {
    return path.join(this.folder, 'server.log');
  }

  #lastWords(): string {
    return readFileSync(this.#logFile, 'utf8').split('\n').slice(-20).join('\n');
  }
}

function isRunning(child: ChildProcess): boolean {
  return child.pid !== undefined && child.exitCode === null && child.signalCode === null;
}

/** Resolves when the server's own process has ended. Its descendants are killed if it does not end them in time. */
async function endProcess({ child, descendants }: Run, signal: NodeJS.Signals): Promise<void> {
  child.ref();
  const ended = once(child, 'exit');
  const kill = () => descendants.push(...killTree(child.pid as number));
  const force = setTimeout(kill, stopWithinMs);
  if (signal === 'SIGKILL') kill();
  else {
    child.kill(signal);
    // A paused process would react to nothing but SIGKILL.
    child.kill('SIGCONT');
  }
  await ended.finally(() => clearTimeout(force));
}
