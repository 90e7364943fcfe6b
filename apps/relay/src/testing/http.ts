/** A relay in manual time, and a client that sends exactly what a spec says. */
import { Agent, type IncomingMessage, request } from 'node:http';
import { ManualTime } from '@tidemark/kernel/testing';
import { type SpecRelayOptions, startRelay } from './relay.ts';

export interface Told {
  readonly status: number;
  readonly headers: IncomingMessage['headers'];
  readonly text: string;
}

export type SpecHttp = Awaited<ReturnType<typeof startHttp>>;

const open = new Set<() => Promise<void>>();
// What a failed test has left would keep the process alive.
afterAll(() => Promise.all([...open].map((close) => close())));

const JSON_TYPE = { 'content-type': 'application/json' };

export async function startHttp(options: Omit<SpecRelayOptions, 'time'> = {}) {
  const time = new ManualTime(1_790_000_000_000);
  const relay = await startRelay({ ...options, time });
  const { opStore, traffic } = relay;
  const port = Number(new URL(relay.url).port);
  const agent = new Agent({ keepAlive: true });

  /** Sends the path as it is written; libraries would normalize it. */
  const ask = (method: string, path: string, body?: string | Uint8Array, headers: Record<string, string> = {}) =>
    new Promise<Told>((resolve, reject) => {
      const sent = body === undefined ? headers : { 'content-length': Buffer.byteLength(body), ...headers };
      const outgoing = request({ agent, host: '127.0.0.1', port, method, path, headers: sent }, (message) => {
        message.on('error', reject);
        void message.toArray().then((chunks: Buffer[]) => {
          resolve({
            status: message.statusCode ?? 0,
            headers: message.headers,
            text: Buffer.concat(chunks).toString(),
          });
        }, reject);
      });
      outgoing.on('error', reject);
      outgoing.end(body);
    });

  const close = async () => {
    open.delete(close);
    agent.destroy();
    traffic.cut();
    await relay.close();
  };
  open.add(close);

  return {
    opStore,
    time,
    port,
    traffic,
    ask,
    get: (path: string) => ask('GET', path),
    post: (path: string, body: string | Uint8Array) => ask('POST', path, body, JSON_TYPE),
    push: (body: string | Uint8Array, stream = 's') => ask('POST', `/streams/${stream}/ops`, body, JSON_TYPE),
    pull: async (stream = 's', query = '') => (await ask('GET', `/streams/${stream}/ops${query}`)).text,
    /** Every stream that holds something. */
    stored: async () => (await opStore.streams(null, 1000)).map(({ stream }) => stream),
    close,
  };
}
