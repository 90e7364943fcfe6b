import { type ChildProcess, execFile, spawn } from 'node:child_process';
import { readFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { promisify } from 'node:util';
import type { ServiceName } from './launcher.ts';
import { withRole } from './roles.ts';
import { root } from './root.ts';

const IMAGE_FLAGS = JSON.parse(readFileSync(path.join(root, 'tools/launcher/node-flags.json'), 'utf8')) as string[];
/** Reading the source maps takes a quarter of a start. The tests of `npm start` and of the images run with them. */
const NODE_FLAGS = IMAGE_FLAGS.filter((flag) => flag !== '--enable-source-maps');
const OURS = /^(TIDEMARK|RELAY|INGEST|FOLD|OTEL)_|^DATABASE_URL/;
/** Not ./data: a relay on another store refuses to start beside the log that `npm start` has left there. */
const NO_DATA = path.join(tmpdir(), `tidemark-no-data-${process.pid}`);

/** Bundles all apps, unless their sources are as they were at the last time. */
export async function buildServices(): Promise<void> {
  const script = `import('./tools/launcher/fresh.mjs').then(({ bundleWhenStale }) => bundleWhenStale())`;
  await promisify(execFile)(process.execPath, ['--input-type=module', '--eval', script], { cwd: root });
}

export interface Exit {
  readonly code: number | null;
  readonly stdout: string;
  readonly stderr: string;
}

/** A service in a process of its own, as a container runs it. `env` names its settings; others are not inherited. */
export class ServiceProcess {
  readonly #child: ChildProcess;
  readonly exited: Promise<Exit>;
  #stdout = '';
  #stderr = '';
  #heard: (() => void)[] = [];

  /** `from`: the checkout whose build runs. `node`: the program that runs it. */
  constructor(
    name: ServiceName | 'console',
    env: NodeJS.ProcessEnv,
    args: readonly string[] = [],
    from = root,
    node = process.execPath,
  ) {
    const inherited = Object.entries(process.env).filter(([key]) => !OURS.test(key));
    this.#child = spawn(node, [...NODE_FLAGS, path.join(from, 'dist/apps', name, 'main.js'), ...args], {
      env: { ...Object.fromEntries(inherited), TIDEMARK_DATA: NO_DATA, ...withRole(env, name) },
      // An IPC channel stops a service when this process is killed. The console would take it for `tidemark start`.
      stdio: ['ignore', 'pipe', 'pipe', name === 'console' ? 'ignore' : 'ipc'],
    });
    this.#child.stdout?.on('data', (chunk) => this.#hear((this.#stdout += chunk)));
    this.#child.stderr?.on('data', (chunk) => this.#hear((this.#stderr += chunk)));
    this.exited = new Promise((resolve) =>
      this.#child.once('close', (code) => {
        resolve({ code, stdout: this.#stdout, stderr: this.#stderr });
        this.#hear('');
      }),
    );
  }

  get pid(): number | undefined {
    return this.#child.pid;
  }

  get isRunning(): boolean {
    return this.#child.exitCode === null && this.#child.signalCode === null;
  }

  #hear(_text: string): void {
    for (const look of this.#heard.splice(0)) look();
  }

  /** The first line of its log that is of interest, as an object; rejects when the service ends without it. */
  async logs(wanted: (line: Record<string, unknown>) => boolean): Promise<Record<string, unknown>> {
    for (;;) {
      const lines = this.#stdout.split('\n').slice(0, -1);
      const found = lines.map((line) => JSON.parse(line) as Record<string, unknown>).find(wanted);
      if (found !== undefined) return found;
      if (!this.isRunning) throw new Error(`the service ended: ${JSON.stringify(await this.exited)}`);
      await new Promise<void>((resolve) => this.#heard.push(resolve));
    }
  }

  /** The warnings and errors that it has logged so far. */
  warnings(): string[] {
    return this.#stdout.split('\n').filter((line) => /"level":"(warn|error)"/.test(line));
  }

  /** Where it listens, and where its metrics are when they have an address of their own. */
  async listening(): Promise<{ readonly url: string; readonly metrics: string | undefined }> {
    const { address, metrics } = await this.logs(({ message }) => message === 'listening');
    return { url: String(address), metrics: metrics as string | undefined };
  }

  kill(signal: NodeJS.Signals): void {
    this.#child.kill(signal);
  }

  /** Asks it to stop, as an orchestrator does, and tells how it ended. */
  async stop(): Promise<Exit> {
    this.kill('SIGTERM');
    return this.#ended();
  }

  /** Ends whatever still runs, hard. */
  async destroy(): Promise<void> {
    this.kill('SIGKILL');
    await this.#ended();
  }

  /** The command goes on after some refusals, so a parameter that it must not send would otherwise stay unnoticed. */
  async #ended(): Promise<Exit> {
    const exit = await this.exited;
    const refused = exit.stdout.split('\n').find((line) => line.includes('"parameter refused"'));
    if (refused !== undefined) throw new Error(`a caller sent a parameter that its route does not have: ${refused}`);
    return exit;
  }
}
