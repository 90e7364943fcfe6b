import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { createServer, type Server, type Socket, connect } from 'node:net';
import pg from 'pg';

interface Closable {
  close(): Promise<void>;
}

const opened = new Set<Closable>();

/** Closes it after the test, even if the test fails before it does so itself: what listens would reconnect forever. */
export function closeAfterTest<T extends Closable>(closable: T): T {
  opened.add(closable);
  return closable;
}

afterEach(async () => {
  const left = [...opened];
  opened.clear();
  await Promise.all(left.map((closable) => closable.close()));
});

/** Resolves when commits wait for the standby of this name; with '', for none. */
export async function requireStandby(connectionString: string, name: string): Promise<void> {
  // The checkpointer applies the setting. A session that begins after the reload reaches it after the signal has.
  const set = `ALTER SYSTEM SET synchronous_standby_names = '${name}'`;
  for (const statement of [set, 'SELECT pg_reload_conf()', 'CHECKPOINT']) {
    const client = new pg.Client({ connectionString });
    await client.connect();
    await client.query(statement).finally(() => client.end());
  }
}

/** The server's ReadyForQuery message. */
const READY = Buffer.from('Z\0\0\0\x05I', 'latin1');

/** What precedes the process id of a session. */
const BACKEND_KEY = Buffer.from('K\0\0\0\x0c', 'latin1');

/** A TCP proxy in front of Postgres, for tests: it loses, delays or adds what is sent. */
export class Proxy {
  /** Drops what the server sends. */
  isDeaf = false;
  /** Holds back what a client sends from this text on. */
  heldFrom: string | null = null;
  /**
   * Only on a connection that has sent this text before, so that background work on other connections is not held
   * instead.
   */
  heldAfter = '';
  /** Sent to a client in the same packet as the server's first ReadyForQuery. */
  lastWords: Buffer | null = null;
  /**
   * As some poolers: has process ids of its own, and drops what follows the end of a transaction until it is asked
   * again.
   */
  isHastyPooler = false;
  readonly url: string;
  readonly #server: Server;
  readonly #sockets = new Set<Socket>();
  readonly #held = Promise.withResolvers<void>();
  readonly #awaited: { readonly text: string; readonly resolve: () => void }[] = [];

  private constructor(server: Server, url: string) {
    this.#server = server;
    this.url = url;
  }

  /** Listens at another address of this machine if one is given. */
  static async before(text: string, address = '127.0.0.1'): Promise<Proxy> {
    const url = new URL(text);
    const [host, port] = [url.hostname, Number(url.port)];
    const server = createServer().listen(0, address);
    await once(server, 'listening');
    url.hostname = address;
    url.port = String((server.address() as { port: number }).port);
    const proxy = new Proxy(server, url.href);
    server.on('connection', (client) => proxy.#join(client, connect(port, host)));
    return proxy;
  }

  /** Resolves when something is held back. */
  holds(): Promise<void> {
    return this.#held.promise;
  }

  /** Resolves when the server next sends this text, such as the name of a column in the answer to a statement. */
  hears(text: string): Promise<void> {
    return new Promise((resolve) => this.#awaited.push({ text, resolve }));
  }

  /** Breaks all connections. */
  drop(): void {
    for (const socket of this.#sockets) socket.destroy();
  }

  async close(): Promise<void> {
    this.drop();
    this.#server.close();
    await once(this.#server, 'close');
  }

  #hold(client: Socket): void {
    client.pause();
    this.#held.resolve();
  }

  #join(client: Socket, upstream: Socket): void {
    for (const socket of [client, upstream]) this.#sockets.add(socket.on('error', () => {}));
    let isChosen = false;
    let isLent = true;
    client.on('data', (bytes: Buffer) => {
      isLent = true;
      isChosen = this.heldFrom !== null && (isChosen || bytes.includes(this.heldAfter));
      const held = isChosen ? bytes.indexOf(this.heldFrom as string) : -1;
      upstream.write(held < 0 ? bytes : bytes.subarray(0, held));
      if (held >= 0) this.#hold(client);
    });
    client.on('end', () => upstream.end());
    upstream.on('data', (bytes: Buffer) => {
      for (const { text, resolve } of this.#awaited) if (bytes.includes(text)) resolve();
      if (this.isDeaf || !isLent) return;
      if (this.isHastyPooler) {
        const [keyAt, readyAt] = [bytes.indexOf(BACKEND_KEY), bytes.indexOf(READY)];
        if (keyAt >= 0) bytes.writeInt32BE(0, keyAt + BACKEND_KEY.length);
        isLent = readyAt < 0;
        return void client.write(isLent ? bytes : bytes.subarray(0, readyAt + READY.length));
      }
      const isReady = this.lastWords !== null && bytes.subarray(-READY.length).equals(READY);
      client.write(isReady ? Buffer.concat([bytes, this.lastWords as Buffer]) : bytes);
    });
    upstream.on('end', () => client.end());
  }
}

/** A schema of its own in a server, for tests. */
export class ScratchSchema {
  readonly name = `scratch_${randomUUID().replaceAll('-', '')}`;
  readonly url: string;
  readonly #endpoint: string;

  private constructor(endpoint: string) {
    this.#endpoint = endpoint;
    this.url = this.through(endpoint);
  }

  static async make(endpoint: string): Promise<ScratchSchema> {
    const schema = new ScratchSchema(endpoint);
    await schema.#once(`CREATE SCHEMA ${schema.name}`);
    return schema;
  }

  /** The same schema by way of another server address. */
  through(endpoint: string): string {
    const url = new URL(endpoint);
    url.searchParams.set('sslmode', 'disable');
    url.searchParams.set('options', `-c search_path=${this.name}`);
    return url.href;
  }

  /** Runs SQL in the schema past every adapter. */
  query(sql: string, values: unknown[] = [], url = this.url): Promise<pg.QueryResult> {
    return this.#once(sql, values, url);
  }

  async remove(): Promise<void> {
    await this.#once(`DROP SCHEMA ${this.name} CASCADE`);
  }

  async #once(sql: string, values: unknown[] = [], connectionString = this.#endpoint): Promise<pg.QueryResult> {
    const client = new pg.Client({ connectionString });
    client.on('error', () => {});
    await client.connect();
    try {
      return await client.query(sql, values);
    } finally {
      await client.end();
    }
  }
}
export { rowsScanned } from './rows-scanned.ts';
export { expectPlansToSurviveGrowth } from './kept-plans.ts';
