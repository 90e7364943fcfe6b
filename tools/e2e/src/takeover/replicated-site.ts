import { tmpdir } from 'node:os';
import { type Match, NatsCluster, TcpProxy, callsOf, hold, linkTo, startFaultProxy } from '@tidemark/tools-services';
import { Deployment } from '../testing/deployment.ts';
import { type Replica, SERVICES } from '../testing/fixture.ts';
import type { ServiceName } from '../testing/launcher.ts';
import { SECRET } from '../testing/receiver.ts';
import { root } from '../testing/root.ts';
import { startServers } from '../testing/servers.ts';
import { createStore, settingsOf } from '../testing/stores.ts';

export type StoreName = 'Postgres' | 'DynamoDB' | 'DynamoDB Streams' | 'NATS';

export interface Stores {
  /** The store of the log, and of everything that `settings` do not move elsewhere. */
  readonly log: 'postgres' | 'dynamodb';
  readonly settings?: NodeJS.ProcessEnv;
  /** Uses one NATS server instead of three. */
  readonly hasSingleNats?: boolean;
}

export interface Link {
  cut(): unknown;
  heal(): unknown;
}

/** A replica with its own links to the stores. */
export interface LinkedReplica extends Replica {
  readonly links: Readonly<Record<StoreName, readonly Link[]>>;
  /** The links at the level of TCP, where DynamoDB and its Streams share one. */
  readonly proxies: Readonly<Record<'Postgres' | 'DynamoDB' | 'NATS', readonly TcpProxy[]>>;
}

/** One replica of each service. */
export type Host = Readonly<Record<ServiceName, LinkedReplica>>;

export const PARTITIONS = 4;
const TABLES = { plain: { ordered: true }, split: { partitions: PARTITIONS } };
const TOTALS = { usage: { by: ['batch'], sum: ['amount'] } };
const isForStreams = callsOf('DescribeStream', 'GetShardIterator', 'GetRecords');

/** A deployment on servers of its own, with the default leases and timeouts. Every link goes through a proxy. */
export class ReplicatedSite extends Deployment {
  readonly hosts: Host[] = [];
  cluster: NatsCluster | null = null;
  readonly #proxies: { close(): unknown }[] = [];

  static async create(): Promise<ReplicatedSite> {
    return new ReplicatedSite(await startServers(), root);
  }

  /** Creates the stores, and the tables `plain` and `split`, each with a total and a webhook of its name. */
  async prepare({ log, settings, hasSingleNats }: Stores): Promise<void> {
    await this.receiver.listen();
    const webhooks = Object.keys(TABLES).map((name) => {
      return { name, stream: `0.${name}`, url: `${this.receiver.url}/${name}`, secret_file: 'secret', from: 0 };
    });
    this.write('secret', SECRET);
    this.write('webhooks.json', { webhooks });
    for (const [name, table] of Object.entries(TABLES))
      this.write(`tables/0/tables/${name}.json`, { revision: 1, documents: false, totals: TOTALS, ...table });
    this.set({
      ...settingsOf(log, this.servers),
      TIDEMARK_DATA: `${this.folder}/data`,
      TIDEMARK_TABLES_DIR: `${this.folder}/tables`,
      RELAY_WEBHOOKS_FILE: `${this.folder}/webhooks.json`,
      INGEST_QUEUE_BYTES: '67108864',
    });
    await createStore(this, log);
    this.set({ ...settings });
    if (log !== 'postgres' && this.env.FOLD_VIEWS === 'postgres') await createStore(this, 'postgres');
    if (this.env.TIDEMARK_BROKER !== 'nats') return;
    if (!hasSingleNats) this.cluster = await NatsCluster.start(tmpdir(), process.env, { isProxied: true });
    const endpoints = this.cluster?.endpoints ?? [this.servers.nats];
    this.set({ NATS_URL: endpoints.join(), TIDEMARK_NATS_REPLICAS: String(endpoints.length) });
  }

  /** With `isOnFirstNats`, all its services connect to the first NATS server, as after a rolling restart. */
  async addHost(isOnFirstNats = false): Promise<Host> {
    const starts = SERVICES.map((name) => this.#addLinked(name, isOnFirstNats));
    // If one fails, the others must not start after the site was removed.
    await Promise.allSettled(starts);
    const host = Object.fromEntries((await Promise.all(starts)).map((replica) => [replica.name, replica])) as Host;
    this.hosts.push(host);
    return host;
  }

  override async [Symbol.asyncDispose](): Promise<void> {
    await this.remove();
    await this.cluster?.stop();
    await Promise.all(this.#proxies.map((proxy) => proxy.close())).finally(() => this.servers.stop());
  }

  async #addLinked(name: ServiceName, isOnFirstNats: boolean): Promise<LinkedReplica> {
    const postgres = await this.#proxyEach(this.env.DATABASE_URL);
    const nats = await this.#proxyEach(this.env.NATS_URL);
    const dynamodb = await startFaultProxy(this.servers.emulator);
    const dynamodbLink = await linkTo(dynamodb);
    this.#proxies.push(dynamodbLink, dynamodb);
    const proxies = { Postgres: postgres, NATS: nats, DynamoDB: [dynamodbLink] };
    const linkFor = (calls: Match): Link => {
      const { rule, release } = hold(calls);
      return { cut: () => dynamodb.add(rule), heal: release };
    };
    const avoided = isOnFirstNats ? nats.slice(1) : [];
    for (const proxy of avoided) proxy.cut();
    const replica = await this.addReplica(name, {
      DATABASE_URL: postgres[0]?.url,
      NATS_URL: this.env.NATS_URL && nats.map(({ url }) => url).join(),
      DYNAMODB_ENDPOINT: this.env.DYNAMODB_ENDPOINT && dynamodbLink.url,
    });
    for (const proxy of avoided) proxy.heal();
    const links = {
      Postgres: postgres,
      NATS: nats,
      DynamoDB: [linkFor((call) => !isForStreams(call))],
      'DynamoDB Streams': [linkFor(isForStreams)],
    };
    return { ...replica, links, proxies };
  }

  async #proxyEach(urls: string | undefined): Promise<TcpProxy[]> {
    const proxies = await Promise.all((urls?.split(',') ?? []).map((url) => TcpProxy.before(url)));
    this.#proxies.push(...proxies);
    return proxies;
  }
}
