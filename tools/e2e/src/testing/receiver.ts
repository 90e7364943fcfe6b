import { once } from 'node:events';
import { type Server, createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { Webhook } from 'standardwebhooks';

export const SECRET = `whsec_${Buffer.from('the signing key of the model test').toString('base64')}`;

/** Receives webhooks as the manual says: it verifies each request, and applies each id once. */
export class Receiver {
  isUp = true;
  /** A body that contains this text gets a 422. */
  refusedText: string | null = null;
  /** The bodies that it has applied, by the name of the webhook. */
  readonly applied = new Map<string, string[]>();
  readonly problems: string[] = [];
  readonly #bodies = new Map<string, string>();
  readonly #known = new Set<string>();
  readonly #server: Server = createServer(async (request, response) => {
    const body = await text(request).catch(() => null);
    if (this.refusedText !== null && body?.includes(this.refusedText)) return void response.writeHead(422).end();
    if (body !== null && this.isUp)
      this.#apply(request.url!.split('/')[1]!, body, request.headers as Record<string, string>);
    response.writeHead(this.isUp ? 204 : 503).end();
  });

  async listen(): Promise<void> {
    await once(this.#server.listen(0, '127.0.0.1'), 'listening');
  }

  get url(): string {
    return `http://127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  /** After a restore, batches come again, with their old ids or new ones. An id must still keep its body. */
  expectRepeats(): void {
    this.#known.clear();
  }

  close(): void {
    this.#server.close().closeAllConnections();
  }

  #apply(name: string, body: string, headers: Record<string, string>): void {
    const id = headers['webhook-id']!;
    try {
      new Webhook(SECRET).verify(body, headers);
    } catch (error) {
      this.problems.push(`${name}: ${error}`);
    }
    if ((this.#bodies.get(id) ?? body) !== body) this.problems.push(`${name}: ${id} came with two different bodies`);
    this.#bodies.set(id, body);
    if (!this.#known.has(id)) this.applied.set(name, [...(this.applied.get(name) ?? []), body]);
    this.#known.add(id);
  }
}
