import { once } from 'node:events';
import { type AddressInfo, type Server, type Socket, connect, createServer } from 'node:net';

/** A proxy before NATS on loopback, behind which the queues of some tenants store their events slowly or not at all. */
export class SlowQueues {
  /** How long the queue of a tenant takes for each event. Other tenants are not delayed. */
  readonly msPerEvent = new Map<string, number>();
  readonly #freeAtMs = new Map<string, number>();
  readonly #messageIds = new Set<string | undefined>();
  readonly #server: Server;
  readonly #sockets = new Set<Socket>();

  private constructor(target: URL) {
    this.#server = createServer({ noDelay: true }, (client) => this.#accept(client, target));
  }

  static async before(endpoint: string): Promise<SlowQueues> {
    const proxy = new SlowQueues(new URL(endpoint));
    await once(proxy.#server.listen(0, '127.0.0.1'), 'listening');
    return proxy;
  }

  get url(): string {
    return `nats://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  /** The tenant's queue stores nothing for this long, as during an election. */
  pause(tenant: string, ms: number): void {
    this.#freeAtMs.set(tenant, performance.now() + ms);
  }

  close(): void {
    for (const socket of this.#sockets) socket.destroy();
    this.#server.close();
  }

  #accept(client: Socket, target: URL): void {
    const nats = connect({ host: target.hostname, port: Number(target.port), noDelay: true });
    this.#sockets.add(client).add(nats);
    client.on('error', () => {}).on('close', () => nats.destroy());
    nats.on('error', () => {}).on('close', () => client.destroy());
    nats.pipe(client);
    let unread = Buffer.alloc(0);
    client.on('data', (bytes: Buffer) => {
      unread = Buffer.concat([unread, bytes]);
      for (let frame = firstFrame(unread); frame !== null; frame = firstFrame(unread)) {
        const { bytes: whole, tenant } = frame;
        unread = unread.subarray(whole.length);
        const delayMs = tenant === undefined ? 0 : this.#takeTurn(tenant, whole);
        if (delayMs === 0) nats.write(whole);
        else setTimeout(() => nats.write(whole), delayMs).unref();
      }
    });
  }

  /** Returns how long it takes until the queue has stored one more event. A repeat waits, but costs nothing. */
  #takeTurn(tenant: string, frame: Buffer): number {
    const id = /Nats-Msg-Id: (.*)/.exec(frame.toString('latin1'))?.[1];
    const costMs = this.#messageIds.has(id) ? 0 : (this.msPerEvent.get(tenant) ?? 0);
    this.#messageIds.add(id);
    const nowMs = performance.now();
    const storedAtMs = Math.max(nowMs, this.#freeAtMs.get(tenant) ?? 0) + costMs;
    this.#freeAtMs.set(tenant, storedAtMs);
    return storedAtMs - nowMs;
  }
}

/** Returns the first command of the NATS protocol if it is complete, with its tenant if it publishes an event. */
function firstFrame(unread: Buffer): { readonly bytes: Buffer; readonly tenant: string | undefined } | null {
  const lineEnd = unread.indexOf('\r\n');
  if (lineEnd < 0) return null;
  const line = unread.toString('latin1', 0, lineEnd);
  const payloadBytes = /^H?PUB /.test(line) ? Number(line.split(' ').at(-1)) + 2 : 0;
  const length = lineEnd + 2 + payloadBytes;
  if (unread.length < length) return null;
  return { bytes: unread.subarray(0, length), tenant: /^H?PUB \w+\.ingest\.([^.]+)\./.exec(line)?.[1] };
}
