import { writeFile } from 'node:fs/promises';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { type JetStreamManager, type NatsConnection, connect } from 'nats';
import { freePort } from './free-port.ts';
import { type NatsProgram, greets, natsConfiguration, natsForClusters } from './nats.ts';
import { OwnFolder } from './own-folder.ts';
import { Server } from './server.ts';
import { TcpProxy } from './tcp-proxy.ts';

export interface NatsMember {
  readonly name: string;
  readonly server: Server;
}

export interface NatsClusterOptions {
  /** Leads the routes between the members through proxies. Clients then learn no addresses from the servers. */
  readonly isProxied?: boolean;
}

/** The way on which one member calls another. The route without ends is always cut. */
interface Route {
  readonly ends: readonly string[];
  readonly proxy: TcpProxy;
}

const MEMBERS = ['n1', 'n2', 'n3'];
const readyWithinMs = 60_000;
const startsMax = 3;

/** Three servers that keep each other's streams. Each may be crashed, paused and restarted by itself. */
export class NatsCluster {
  readonly members: readonly NatsMember[];
  readonly #routes: readonly Route[];

  private constructor(members: readonly NatsMember[], routes: readonly Route[]) {
    this.#routes = routes;
    this.members = members;
  }

  /** Answers when the three have a leader and take streams of three copies. */
  static async start(
    parent: string,
    env: NodeJS.ProcessEnv,
    { isProxied }: NatsClusterOptions = {},
  ): Promise<NatsCluster> {
    const program = await natsForClusters(env);
    for (let attempt = 1; ; attempt++) {
      const ports = await freePorts(2 * MEMBERS.length);
      const routes = isProxied ? await proxyRoutes(ports.slice(MEMBERS.length)) : [];
      const cluster = new NatsCluster(await membersOf(parent, program, ports, routes), routes);
      try {
        await Promise.all(cluster.members.map(({ server }) => server.restart()));
        await cluster.ready();
        return cluster;
      } catch (error) {
        // Somebody took one of the ports in between.
        await cluster.stop();
        if (attempt === startsMax) throw error;
      }
    }
  }

  get endpoints(): readonly string[] {
    return this.members.map(({ server }) => server.endpoint);
  }

  /** The links between this member and the others. It needs `isProxied`. */
  routesOf({ name }: NatsMember): TcpProxy[] {
    return this.#routes.filter(({ ends }) => ends.includes(name)).map(({ proxy }) => proxy);
  }

  async leaderOf(stream: string): Promise<NatsMember> {
    const leader = await ask(this.endpoints, (manager) =>
      manager.streams.info(stream).then(({ cluster }) => cluster?.leader),
    );
    const member = this.members.find(({ name }) => name === leader);
    if (!member) throw new Error(`stream ${stream} has no leader among the members`);
    return member;
  }

  /** Resolves when every member that the cluster knows of is up with the leader. */
  ready(): Promise<void> {
    return takesThreeCopies(this.endpoints, readyWithinMs);
  }

  /** Resolves when every copy of the stream has what its leader has. */
  async inStep(stream: string): Promise<void> {
    const deadline = performance.now() + readyWithinMs;
    for (;;) {
      const lagging = await ask(this.endpoints, async (manager) => {
        const { cluster } = await manager.streams.info(stream);
        const replicas = cluster?.replicas ?? [];
        return cluster?.leader === undefined || replicas.length < 2 || replicas.some(({ current }) => !current);
      }).catch(() => true);
      if (!lagging) return;
      if (performance.now() > deadline) throw new Error(`the copies of ${stream} do not get in step`);
      await sleep(50);
    }
  }

  async stop(): Promise<void> {
    await Promise.all(this.members.map(({ server }) => server.stop()));
    for (const { proxy } of this.#routes) proxy.close();
  }
}

/** Resolves when the cluster of these servers has taken a stream of three copies. Rejects with its last refusal. */
export async function takesThreeCopies(endpoints: readonly string[], withinMs: number): Promise<void> {
  const deadline = performance.now() + withinMs;
  for (;;) {
    try {
      return await ask(endpoints, async (manager) => {
        await manager.streams.add({ name: 'READY', subjects: ['ready'], num_replicas: 3 });
        await manager.streams.delete('READY');
      });
    } catch (failure) {
      if (performance.now() > deadline) throw failure;
    }
    await sleep(100);
  }
}

async function ask<T>(endpoints: readonly string[], question: (manager: JetStreamManager) => Promise<T>): Promise<T> {
  const connection: NatsConnection = await connect({ servers: [...endpoints], timeout: 2000 });
  try {
    return await question(await connection.jetstreamManager({ checkAPI: false, timeout: 2000 }));
  } finally {
    await connection.close();
  }
}

/** A route from each member to each, also to itself, because a server counts its routes to know the cluster's size. */
async function proxyRoutes(ports: readonly number[]): Promise<Route[]> {
  const deadEnd = await TcpProxy.before(`nats://127.0.0.1:${ports[0]}`);
  deadEnd.cut();
  const routes: Route[] = [{ ends: [], proxy: deadEnd }];
  for (const from of MEMBERS)
    for (const [at, to] of MEMBERS.entries())
      routes.push({ ends: [from, to], proxy: await TcpProxy.before(`nats://127.0.0.1:${ports[at]}`) });
  return routes;
}

/** `ports` has those for clients, and then those for routes. */
async function membersOf(
  parent: string,
  program: NatsProgram,
  ports: readonly number[],
  proxied: readonly Route[],
): Promise<NatsMember[]> {
  const routes = ports.slice(MEMBERS.length);
  return Promise.all(
    MEMBERS.map(async (name, at) => {
      const [port, route] = [ports[at]!, routes[at]!];
      const folder = await OwnFolder.make(parent, `nats-${name}`);
      const config = path.join(folder.path, 'nats.conf');
      const single = natsConfiguration(port, path.join(folder.path, 'jetstream'), program.syncs);
      await writeFile(config, `server_name: ${name}\n${single}${clusterOf(name, route, routes, proxied)}`);
      const server = new Server({
        name: `nats-server ${name}`,
        endpoint: `nats://127.0.0.1:${port}`,
        folder,
        file: program.file,
        args: ['--config', config],
        stopSignal: 'SIGTERM',
        dropSignal: 'SIGKILL',
        answers: () => greets(port),
      });
      return { name, server };
    }),
  );
}

/** No two are the same. */
async function freePorts(count: number): Promise<number[]> {
  const ports = new Set<number>();
  while (ports.size < count) ports.add(await freePort());
  return [...ports];
}

function clusterOf(name: string, port: number, ports: readonly number[], routes: readonly Route[]): string {
  const proxies = routes.filter(({ ends }) => ends[0] === name).map(({ proxy }) => proxy.url);
  const urls = proxies.length > 0 ? proxies : ports.map((one) => `nats://127.0.0.1:${one}`);
  // Members also call the addresses that they hear of, which would lead past the proxies.
  const deadEnd = routes.find(({ ends }) => ends.length === 0)?.proxy.url;
  return `
cluster {
  name: "tests"
  listen: "127.0.0.1:${port}"
  routes: ${JSON.stringify(urls)}
  ${deadEnd === undefined ? '' : `no_advertise: true, advertise: "${new URL(deadEnd).host}"`}
}
`;
}
