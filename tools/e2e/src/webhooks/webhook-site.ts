import { once } from 'node:events';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import https from 'node:https';
import type { AddressInfo } from 'node:net';
import { text } from 'node:stream/consumers';
import { until } from '@tidemark/kernel/testing';
import { anOp } from '@tidemark/op-store/testing';
import type { Certificates } from '@tidemark/tools-services/testing';
import { encodePush } from '@tidemark/wire';
import { Webhook } from 'standardwebhooks';
import { Fixture } from '../testing/fixture.ts';
import { ask, post } from '../testing/http.ts';
import type { ServiceProcess } from '../testing/service-process.ts';

export const STREAM = 'acme.orders';

export const secretOf = (name: string): string =>
  `whsec_${Buffer.from(`the ${name} secret of the webhook`).toString('base64')}`;

interface Payload {
  readonly ops: readonly { readonly op: { readonly op_id: string } }[];
}

/** What the manual asks of a receiver: it verifies with the library, and stores each id together with its effects. */
export class Receiver {
  /** The op ids of all effects, in their order. */
  readonly effects: string[] = [];
  readonly counts = { repeats: 0, refused: 0 };
  secret = secretOf('old');
  /** Run in turn after the effects of the next requests, whose responses are then lost. */
  readonly mishaps: (() => unknown)[] = [];
  readonly #ids = new Set<string>();
  readonly #server: Server;

  /** With a certificate it serves https. */
  constructor(own?: Certificates['server']) {
    this.#server = own ? https.createServer({ cert: own.certificate, key: own.key }) : createServer();
    this.#server.on('request', (request, response) => void this.#receive(request, response).catch(() => {}));
  }

  async listen(): Promise<void> {
    await once(this.#server.listen(0, '127.0.0.1'), 'listening');
  }

  get url(): string {
    const scheme = this.#server instanceof https.Server ? 'https' : 'http';
    return `${scheme}://127.0.0.1:${(this.#server.address() as AddressInfo).port}/in`;
  }

  close(): void {
    this.#server.close();
    this.#server.closeAllConnections();
  }

  async #receive(request: IncomingMessage, response: ServerResponse): Promise<unknown> {
    const [body, headers] = [await text(request), request.headers as Record<string, string>];
    let payload: Payload;
    try {
      payload = new Webhook(this.secret).verify(body, headers) as Payload;
    } catch {
      this.counts.refused++;
      return response.writeHead(401).end();
    }
    if (this.#ids.has(headers['webhook-id']!)) this.counts.repeats++;
    else this.effects.push(...payload.ops.map(({ op }) => op.op_id));
    this.#ids.add(headers['webhook-id']!);
    const mishap = this.mishaps.shift();
    if (mishap === undefined) return response.writeHead(204).end();
    await mishap();
    return response.destroy();
  }
}

export interface Relay {
  readonly service: ServiceProcess;
  readonly url: string;
}

/** Built relays with the webhook `crm` to a receiver of their own. */
export class WebhookSite extends Fixture {
  readonly receiver = new Receiver();
  /** The ids of all ops that were pushed, in their order. */
  readonly pushed: string[] = [];

  static async with(store: NodeJS.ProcessEnv, work: (site: WebhookSite) => Promise<void>): Promise<void> {
    await using site = new WebhookSite();
    const files = { TIDEMARK_DATA: site.path('data'), RELAY_WEBHOOKS_FILE: site.path('hooks.json') };
    Object.assign(site.env, files, { RELAY_ADDR: '127.0.0.1:0' }, store);
    await site.receiver.listen();
    site.write('secret', secretOf('old'));
    site.configure();
    await work(site);
  }

  override async remove(): Promise<void> {
    await super.remove();
    this.receiver.close();
  }

  configure(...others: object[]): void {
    const crm = { name: 'crm', stream: STREAM, url: this.receiver.url, secret_file: 'secret', batch: 10 };
    this.write('hooks.json', JSON.stringify({ webhooks: [crm, ...others] }));
  }

  async start(env: NodeJS.ProcessEnv = {}): Promise<Relay> {
    const { process: service, url } = await this.launch('relay', env);
    return { service, url };
  }

  async push({ url }: Relay, count: number): Promise<void> {
    const ids = Array.from({ length: count }, (_, at) => `op-${this.pushed.length + at + 1}`);
    this.pushed.push(...ids);
    const body = encodePush(ids.map((opId) => anOp({ opId })));
    expect((await post(`${url}/streams/${STREAM}/ops`, body)).status).toBe(200);
  }

  /** The row of a webhook, as the relay shows it. */
  async row({ url }: Relay, name = 'crm'): Promise<string> {
    return JSON.stringify(await ask(`${url}/v1/streams/${STREAM}/consumers/${name}`));
  }

  /** Waits until the webhook has no lag. */
  async expectAllOnce(relay: Relay): Promise<void> {
    await until(async () => /"lag":0\b/.test(await this.row(relay)));
    expect(this.receiver.effects).toEqual(this.pushed);
  }
}
