import { type ChildProcess, spawn } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';

const root = path.resolve(import.meta.dirname, '../../../..');
const flags = path.join(root, 'tools/launcher/node-flags.json');
export const NODE_FLAGS = JSON.parse(readFileSync(flags, 'utf8')) as string[];

let relayBuilt: Promise<unknown> | undefined;

/** Each service reads its own. */
const ADDRESSES = { RELAY_ADDR: '127.0.0.1:0', INGEST_ADDR: '127.0.0.1:0', FOLD_ADDR: '127.0.0.1:0' };

/** A service on an empty data folder, with its own defaults otherwise, or the settings given. */
export class IdleProcess {
  readonly url: string;
  readonly readyMs: number;
  readonly #child: ChildProcess;
  readonly #folder: string;

  private constructor(url: string, readyMs: number, child: ChildProcess, folder: string) {
    this.url = url;
    this.readyMs = readyMs;
    this.#child = child;
    this.#folder = folder;
  }

  /** Resolves when `/readyz` is 200; `readyMs` counts from the start of the process. */
  static start(entry: string, more: NodeJS.ProcessEnv = {}): Promise<IdleProcess> {
    return IdleProcess.#start([...NODE_FLAGS, entry], { PATH: process.env.PATH }, more);
  }

  /**
   * Builds and starts a relay without intake. It has Node's default options and inherits the credentials of AWS.
   * It gets no setting of the shell, even if the benchmark runs without the launcher.
   */
  static async relay(more: NodeJS.ProcessEnv): Promise<IdleProcess> {
    const { bundle } = await import(path.join(root, 'tools/launcher/bundle.mjs'));
    await (relayBuilt ??= bundle('apps/relay') as Promise<unknown>);
    const entry = path.join(root, 'dist/apps/relay/main.js');
    const { isolated } = await import(path.join(root, 'tools/launcher/isolated.mjs'));
    const inherited: NodeJS.ProcessEnv = isolated(process.env, { keepsAws: true, forService: true });
    return IdleProcess.#start([entry], inherited, { RELAY_INTAKE: 'off', ...more });
  }

  static async #start(args: string[], inherited: NodeJS.ProcessEnv, more: NodeJS.ProcessEnv): Promise<IdleProcess> {
    const folder = mkdtempSync(path.join(os.tmpdir(), 'tidemark-idle-'));
    const startMs = performance.now();
    const child = spawn(process.execPath, args, {
      env: { ...inherited, TIDEMARK_DATA: folder, ...ADDRESSES, ...more },
      stdio: ['ignore', 'pipe', 'inherit'],
    });
    const url = await listening(child);
    const ready = await fetch(`${url}/readyz`);
    const readyMs = performance.now() - startMs;
    if (ready.status !== 200) throw new Error(`${args.at(-1)}: not ready: ${await ready.text()}`);
    return new IdleProcess(url, readyMs, child, folder);
  }

  /** Resident memory in MiB. */
  memory(): number {
    const status = readFileSync(`/proc/${this.#child.pid}/status`, 'utf8');
    return Number(/^VmRSS:\s+(\d+) kB$/m.exec(status)?.[1]) / 1024;
  }

  async stop(): Promise<void> {
    const exited = new Promise((resolve) => this.#child.once('exit', resolve));
    this.#child.kill('SIGTERM');
    await exited;
    rmSync(this.#folder, { recursive: true });
  }
}

function listening(child: ChildProcess): Promise<string> {
  return new Promise((resolve, reject) => {
    let text = '';
    child.stdout?.on('data', (chunk) => {
      text += chunk;
      const address = /"address":"(http:[^"]+)".*"message":"listening"/.exec(text)?.[1];
      if (address !== undefined) resolve(address);
    });
    child.once('exit', (code) => reject(new Error(`ended (${code}) before it listened: ${text}`)));
  });
}
