import { strict as assert } from 'node:assert';
import { mkdirSync, mkdtempSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { type ServiceName, type Site, siteEnv, urlsOf } from './launcher.ts';
import { root } from './root.ts';
import { ServiceProcess } from './service-process.ts';

export const SERVICES = ['relay', 'ingest', 'fold-worker'] as const;
export const ADDRESSES = { relay: 'RELAY_ADDR', ingest: 'INGEST_ADDR', 'fold-worker': 'FOLD_ADDR' };

/** One process of a service. */
export interface Replica {
  readonly name: ServiceName;
  readonly url: string;
  readonly process: ServiceProcess;
}

/** The folder, settings and service processes of an end-to-end test. The settings choose the stores. */
export class Fixture implements Site {
  readonly folder: string = mkdtempSync(path.join(os.tmpdir(), 'tidemark-e2e-'));
  readonly env: NodeJS.ProcessEnv = {};
  /** Settings that only one service gets. */
  readonly ownEnv: Partial<Record<ServiceName, NodeJS.ProcessEnv>> = {};
  /** The folder of the build that runs. */
  build: string = root;
  readonly #processes = new Map<ServiceName, ServiceProcess[]>();

  get urls(): Site['urls'] {
    return urlsOf(this.env);
  }

  /** Sets a data folder, and ports that survive a restart. Adds the shell's variables, which commands need. */
  async useFixedPorts(settings: NodeJS.ProcessEnv = {}): Promise<void> {
    Object.assign(this.env, await siteEnv(this.folder), settings);
  }

  path(name: string): string {
    return path.resolve(this.folder, name);
  }

  /** Replaces a file atomically, and returns its path. */
  write(name: string, content: string | object): string {
    const file = this.path(name);
    mkdirSync(path.dirname(file), { recursive: true });
    writeFileSync(`${file}~`, typeof content === 'string' ? content : JSON.stringify(content));
    renameSync(`${file}~`, file);
    return file;
  }

  saveTable(table: string, content: object, tenant = '0'): void {
    this.write(`tables/${tenant}/tables/${table}.json`, content);
  }

  /** Starts a replica, whose `settings` override the shared ones. Resolves when it listens. */
  async launch(name: ServiceName, settings: NodeJS.ProcessEnv = {}): Promise<Replica> {
    const service = new ServiceProcess(name, { ...this.env, ...this.ownEnv[name], ...settings }, [], this.build);
    const others = this.processes([name]).filter((one) => one.isRunning);
    this.#processes.set(name, [...others, service]);
    return { name, url: (await service.listening()).url, process: service };
  }

  /** Starts a replica on a new port, and sends requests and commands there from now on. */
  async launchOnNewPort(name: ServiceName): Promise<Replica> {
    const replica = await this.launch(name, { [ADDRESSES[name]]: '127.0.0.1:0' });
    this.env[ADDRESSES[name]] = new URL(replica.url).host;
    return replica;
  }

  processes(names: readonly ServiceName[] = SERVICES): ServiceProcess[] {
    return names.flatMap((name) => this.#processes.get(name) ?? []);
  }

  /** The replica that was started last. */
  service(name: ServiceName): ServiceProcess {
    return this.processes([name]).at(-1) ?? assert.fail(`${name} was not started`);
  }

  /** Stops all replicas of these services. */
  async stop(names: readonly ServiceName[] = SERVICES): Promise<void> {
    await Promise.all(this.processes(names).map((service) => service.stop()));
  }

  async killAll(names: readonly ServiceName[] = SERVICES): Promise<void> {
    await Promise.all(this.processes(names).map((service) => service.destroy()));
  }

  async remove(): Promise<void> {
    await this.killAll();
    rmSync(this.folder, { recursive: true, force: true });
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.remove();
  }
}
