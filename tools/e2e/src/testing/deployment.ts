import { strict as assert } from 'node:assert';
import { execFile } from 'node:child_process';
import { mkdirSync, mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { eventually } from './eventually.ts';
import { ask } from './http.ts';
import type { ServiceName } from './launcher.ts';
import { withRole } from './roles.ts';
import { ServiceProcess } from './service-process.ts';
import { Receiver } from './receiver.ts';
import type { Servers } from './servers.ts';

export const SERVICES = ['relay', 'ingest', 'fold-worker'] as const;
const ADDRESSES = { relay: 'RELAY_ADDR', ingest: 'INGEST_ADDR', 'fold-worker': 'FOLD_ADDR' };
/** Longer than any lease that a killed service holds. It only ends hangs. */
const PATIENCE_MS = 150_000;

/** `eventually` with the longer timeout of a deployment. */
export const untilPasses = <T>(check: () => Promise<T>): Promise<T> => eventually(check, PATIENCE_MS);

export const untilReady = ({ url }: Replica): Promise<unknown> => untilPasses(() => ask(`${url}/readyz`));

/** Puts the stores of a backup back, and returns the arguments of `tidemark restore`. */
export type PutBack = (keepsViews: boolean) => Promise<string[]>;

interface Request {
  readonly body?: unknown;
  readonly headers?: Record<string, string>;
}

/** One process of a service. */
export interface Replica {
  readonly name: ServiceName;
  readonly url: string;
  readonly process: ServiceProcess;
}

/** Real services, reached only as a user can: by settings, files, HTTP and the command. */
export class Deployment {
  readonly folder: string = mkdtempSync(path.join(os.tmpdir(), 'tidemark-model-'));
  readonly env: NodeJS.ProcessEnv = {};
  readonly receiver: Receiver = new Receiver();
  /** What was done, as lines for a shell. */
  readonly steps: string[] = [];
  /** The folder of the build that runs. */
  build: string;
  putBack: PutBack | null = null;
  readonly #servers: Servers | null;
  readonly #running = new Map<ServiceName, ServiceProcess[]>();

  /** A deployment on the embedded stores needs no servers. */
  constructor(servers: Servers | null, build: string) {
    this.#servers = servers;
    this.build = build;
  }

  get servers(): Servers {
    assert(this.#servers, 'this deployment has no servers');
    return this.#servers;
  }

  set(settings: NodeJS.ProcessEnv): void {
    Object.assign(this.env, settings);
    const pairs = Object.entries(settings).map(([name, value]) => `${name}=${value!.replace(this.folder, '$PWD')}`);
    this.steps.push(`export ${pairs.join(' ')}`);
  }

  write(name: string, content: string | object): void {
    const [file, text] = [
      path.join(this.folder, name),
      typeof content === 'string' ? content : JSON.stringify(content),
    ];
    this.steps.push(`mkdir -p ${path.dirname(name)} && echo '${text}' > ${name}`);
    mkdirSync(path.dirname(file), { recursive: true });
    writeFileSync(`${file}~`, text);
    renameSync(`${file}~`, file);
  }

  /** Starts the replica of each service that requests and commands go to. */
  async start(names: readonly ServiceName[] = SERVICES): Promise<void> {
    this.steps.push(`# start ${names.join(', ')}`);
    const starts = names.map(async (name) => {
      const replica = await this.#launch(name, {});
      this.env[ADDRESSES[name]] = new URL(replica.url).host;
      await untilReady(replica);
    });
    await Promise.all(starts);
  }

  /** Starts a further replica, whose `settings` override those of the deployment. Resolves when it is ready. */
  async addReplica(name: ServiceName, settings: NodeJS.ProcessEnv = {}): Promise<Replica> {
    this.steps.push(`# start another ${name} with ${JSON.stringify(settings)}`);
    const replica = await this.#launch(name, settings);
    await untilReady(replica);
    return replica;
  }

  /** Stops all replicas of these services. */
  async stop(names: readonly ServiceName[] = SERVICES): Promise<void> {
    this.steps.push(`# stop ${names.join(', ')}`);
    await Promise.all(names.flatMap((name) => this.#running.get(name) ?? []).map((service) => service.stop()));
  }

  /** Kills all replicas of the service. */
  async kill(name: ServiceName): Promise<void> {
    this.steps.push(`# kill -9 ${name}`);
    await Promise.all(this.#running.get(name)!.map((service) => service.destroy()));
  }

  /** Runs the built command, and returns its exit code and output. */
  run(...args: string[]): Promise<{ code: number; stdout: string; stderr: string }> {
    const app = JSON.stringify(pathToFileURL(path.join(this.build, 'dist/apps/cli/app.js')));
    const main = `process.exit(await (await import(${app})).main(process.argv.slice(2)))`;
    writeFileSync(path.join(this.folder, 'tidemark.mjs'), main);
    const { PATH, NODE_COMPILE_CACHE } = process.env;
    const env = withRole({ PATH, NODE_COMPILE_CACHE, HOME: this.folder, ...this.env }, 'tidemark', ...args);
    return new Promise((resolve) =>
      execFile(
        process.execPath,
        ['tidemark.mjs', ...args],
        { env, cwd: this.folder, timeout: PATIENCE_MS },
        (error, stdout, stderr) => resolve({ code: error === null ? 0 : Number(error.code ?? -1), stdout, stderr }),
      ),
    );
  }

  /** Runs a command that must succeed. */
  async tidemark(...args: string[]): Promise<string> {
    this.steps.push(`tidemark ${args.map((one) => (/[ "]/.test(one) ? JSON.stringify(one) : one)).join(' ')}`);
    const { code, stdout, stderr } = await this.run(...args);
    assert.equal(code, 0, `tidemark ${args.join(' ')} failed:\n${stdout}${stderr}`);
    return stdout;
  }

  fetch(name: ServiceName, route: string, { body, headers }: Request = {}): Promise<Response> {
    const post = {
      method: 'POST',
      body: JSON.stringify(body),
      headers: { 'content-type': 'application/json', ...headers },
    };
    return fetch(`http://${this.env[ADDRESSES[name]]}${route}`, body === undefined ? {} : post);
  }

  async get<T>(name: ServiceName, route: string): Promise<T & { warning: string | null }> {
    const response = await this.fetch(name, route);
    const text = await response.text();
    assert.equal(response.status, 200, `GET ${route}: ${response.status} ${text}`);
    return { ...JSON.parse(text), warning: response.headers.get('tidemark-warning') };
  }

  /** Retries like a sender: after a 503 or a lost response. */
  async post<T>(name: ServiceName, route: string, request: Request): Promise<T> {
    const headers = Object.entries(request.headers ?? {}).map(([header, value]) => ` -H '${header}: ${value}'`);
    this.steps.push(`curl "$${ADDRESSES[name]}${route}"${headers.join('')} --json '${JSON.stringify(request.body)}'`);
    const [status, text] = await untilPasses(async () => {
      const response = await this.fetch(name, route, request);
      const body = await response.text();
      assert.notEqual(response.status, 503, `POST ${route}: ${body}`);
      return [response.status, body] as const;
    });
    assert.equal(status, 200, `POST ${route}: ${status} ${text}`);
    return JSON.parse(text);
  }

  /** The last warnings in the logs of the services. */
  warnings(): string[] {
    return [...this.#running.values()].flat().flatMap((service) => service.warnings().slice(-4));
  }

  async remove(): Promise<void> {
    await Promise.all([...this.#running.values()].flat().map((service) => service.destroy()));
    this.receiver.close();
    rmSync(this.folder, { recursive: true });
  }

  async #launch(name: ServiceName, settings: NodeJS.ProcessEnv): Promise<Replica> {
    const env = { ...this.env, [ADDRESSES[name]]: '127.0.0.1:0', ...settings };
    const service = new ServiceProcess(name, env, [], this.build);
    const others = (this.#running.get(name) ?? []).filter((one) => one.isRunning);
    this.#running.set(name, [...others, service]);
    return { name, url: (await service.listening()).url, process: service };
  }
}
