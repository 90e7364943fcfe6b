import { ADDRESSES, Deployment, type Replica, root, SERVICES } from '@tidemark/tools-e2e/deployment';
import type { FaultProxy } from '@tidemark/tools-services';
import { readmeTotal, withRollups } from '../measure/readme-total.ts';
import { FEED_RECORDS, sumSeries } from './report.ts';

export type Service = Replica['name'];

const WEEK_SECS = 7 * 86_400;

/** Two replicas of each service, with the table `calls` and its total `usage`. */
export class Stack {
  readonly #site = new Deployment(null, root);
  readonly #settings: NodeJS.ProcessEnv;
  readonly #stop: AbortSignal;
  readonly #replicas: Replica[] = [];
  /** The last metrics of each process, including the killed ones. */
  readonly #metrics = new Map<Replica, string>();

  /** `proxy` leads to the emulator. Without it, the services find DynamoDB as the shell's AWS tools do. */
  constructor(tables: NodeJS.ProcessEnv, natsUrl: string, proxy: FaultProxy | null, stop: AbortSignal) {
    this.#stop = stop;
    this.#settings = {
      ...tables,
      RELAY_STORE: 'dynamodb',
      INGEST_DEDUPE: 'dynamodb',
      FOLD_OP_STORE: 'dynamodb',
      FOLD_VIEWS: 'dynamodb',
      TIDEMARK_BROKER: 'nats',
      NATS_URL: natsUrl,
      TIDEMARK_TABLES_DIR: this.#site.path('tables'),
      // The sweep would hide a feed that announces nothing.
      FOLD_SWEEP_SECS: String(WEEK_SECS),
      ...(proxy && { DYNAMODB_ENDPOINT: proxy.endpoint, INGEST_DEDUPE_TIMEOUT_MS: '10000' }),
    };
    // Far from the region, `log verify --views` takes minutes.
    this.#site.commandMsMax = 600_000;
  }

  async start(): Promise<void> {
    this.#site.saveTable('calls', { revision: 1, totals: withRollups(readmeTotal('time', 'amount')) });
    // This also gives the command the shell's HOME and AWS_*, with which it finds a profile or an SSO session.
    await this.#site.useFixedPorts(this.#settings);
    await Promise.all(SERVICES.map((name) => this.addReplica(name)));
    await Promise.all(SERVICES.map((name) => this.addReplica(name)));
  }

  running(names: readonly Service[] = SERVICES): Replica[] {
    return this.#replicas.filter(({ name, process }) => names.includes(name) && process.isRunning);
  }

  async addReplica(name: Service, settings: NodeJS.ProcessEnv = {}): Promise<void> {
    this.#stop.throwIfAborted();
    this.#replicas.push(await this.#site.addReplica(name, settings));
  }

  /** Stops the replicas of the service, and starts one with these settings. */
  async replace(name: Service, settings: NodeJS.ProcessEnv): Promise<void> {
    for (const replica of this.running([name])) {
      await this.#scrape(replica);
      await replica.process.stop();
    }
    await this.addReplica(name, settings);
  }

  /** Kills one replica with SIGKILL. Of the fold-workers, that is the one that has read more from Streams. */
  async kill(name: Service): Promise<void> {
    const pair = this.running([name]);
    await Promise.all(pair.map((replica) => this.#scrape(replica)));
    const recordsOf = (replica: Replica): number => sumSeries(FEED_RECORDS, this.#metrics.get(replica) ?? '');
    const [victim, survivor] = pair.toSorted((a, b) => recordsOf(b) - recordsOf(a));
    if (victim === undefined || survivor === undefined) throw new Error(`a replica of ${name} has ended by itself`);
    await victim.process.destroy();
  }

  /** Runs a command that must succeed, and returns its output. */
  tidemark(commandLine: string): Promise<string> {
    for (const { name, url } of this.running()) this.#site.env[ADDRESSES[name]] = new URL(url).host;
    return this.#site.tidemark(...commandLine.split(' '));
  }

  /** Saves the last metrics, and kills all services. */
  async remove(): Promise<void> {
    await Promise.allSettled(this.running().map((replica) => this.#scrape(replica)));
    await this.#site.remove();
  }

  metrics(): string {
    return [...this.#metrics.values()].join('\n');
  }

  warnings(): string[] {
    const processes = new Set([...this.#replicas.map(({ process }) => process), ...this.#site.processes()]);
    return [...processes].flatMap((process) => process.warnings());
  }

  async #scrape(replica: Replica): Promise<void> {
    const response = await fetch(`${replica.url}/metrics`, { signal: AbortSignal.timeout(10_000) });
    this.#metrics.set(replica, await response.text());
  }
}
