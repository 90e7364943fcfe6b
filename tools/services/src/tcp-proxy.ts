import { once } from 'node:events';
import { type AddressInfo, type Server, type Socket, connect, createServer } from 'node:net';
import { setTimeout as after } from 'node:timers/promises';

/** A link to a server on loopback, which can be slow, go silent or lead to another server. */
export class TcpProxy {
  /** What the link adds to each round trip. */
  delayMs = 0;
  /** How many connections it has accepted. */
  connections = 0;
  readonly #server: Server = createServer({ noDelay: true }, (client) => this.#accept(client));
  readonly #sockets = new Set<Socket>();
  readonly #clients = new Set<Socket>();
  #target: URL;
  /** What has happened since the link was cut, in order. It is null while the link works. */
  #held: (() => void)[] | null = null;

  /** Sees what a client sends, before that is passed on. */
  #onRequest: ((bytes: Buffer) => void) | null = null;

  private constructor(target: URL) {
    this.#target = target;
  }

  static async before(endpoint: string): Promise<TcpProxy> {
    const proxy = new TcpProxy(new URL(endpoint));
    await once(proxy.#server.listen(0, '127.0.0.1'), 'listening');
    return proxy;
  }

  /** The server's URL with the port of the proxy. */
  get url(): string {
    const url = new URL(this.#target);
    url.port = String((this.#server.address() as AddressInfo).port);
    return url.href;
  }

  /** How many of the accepted connections are still open. */
  get openConnections(): number {
    return this.#clients.size;
  }

  /** The send buffers of the open connections fill up, as with a dead host. New connections work. */
  stopReading(): void {
    for (const socket of this.#sockets) socket.pause();
  }

  /** New connections reach this server, and the open ones stay, as when a name moves. */
  redirect(endpoint: string): void {
    this.#target = new URL(endpoint);
  }

  /** Breaks the open connections. New ones reach this server. */
  leadTo(endpoint: string): void {
    this.redirect(endpoint);
    for (const socket of this.#sockets) socket.destroy();
  }

  /** From now on neither side hears anything of the other, not even that it has closed the connection. */
  cut(): void {
    this.#held ??= [];
  }

  /** Cuts the link when a client next sends this text, which is held too. Resolves then, and never after an abort. */
  cutBefore(text: string, signal?: AbortSignal): Promise<void> {
    return new Promise((resolve) => {
      this.#onRequest = (bytes) => {
        if (signal?.aborted || !bytes.includes(text)) return;
        this.#onRequest = null;
        this.cut();
        resolve();
      };
    });
  }

  /** What was sent on the old connections arrives late, as after a retransmission. */
  heal(): void {
    const held = this.#held ?? [];
    this.#held = null;
    for (const deliver of held) deliver();
  }

  close(): void {
    for (const socket of this.#sockets) socket.destroy();
    this.#server.close();
  }

  #accept(client: Socket): void {
    this.connections++;
    this.#clients.add(client);
    client.on('close', () => this.#clients.delete(client));
    client.on('data', (bytes: Buffer) => this.#onRequest?.(bytes));
    let upstream: Socket | undefined;
    this.#forward(client, () => upstream);
    this.#pass(() => {
      if (client.destroyed) return;
      upstream = connect({ host: this.#target.hostname, port: Number(this.#target.port), noDelay: true });
      this.#forward(upstream, () => client);
    });
  }

  #forward(from: Socket, to: () => Socket | undefined): void {
    this.#sockets.add(from);
    let delayed: Promise<void> | undefined;
    const send = (deliver: () => void): void => {
      if (this.delayMs === 0 && delayed === undefined) return this.#pass(deliver);
      // Bytes keep their order also when the delay shrinks.
      const due = this.delayMs > 0 ? after(this.delayMs / 2) : undefined;
      delayed = Promise.all([delayed, due]).then(() => this.#pass(deliver));
    };
    from.on('error', () => {});
    from.on('data', (bytes) => send(() => to()?.write(bytes)));
    from.on('close', () => {
      this.#sockets.delete(from);
      send(() => to()?.destroySoon());
    });
  }

  #pass(deliver: () => void): void {
    if (this.#held === null) deliver();
    else this.#held.push(deliver);
  }
}
