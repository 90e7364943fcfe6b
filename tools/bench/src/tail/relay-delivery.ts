import { once } from 'node:events';
import { type IncomingMessage, request } from 'node:http';
import { anOp } from '@tidemark/op-store/testing';
import { encodePush } from '@tidemark/wire';
import { Pusher } from '../http/relay-client.ts';
import { IdleProcess } from '../idle/idle-process.ts';
import { type Delivery, inOrder, nowMs } from './delivery.ts';

/** Pushes to one relay and reads the stream of events of another, on one SQLite file. */
export class RelayDelivery implements Delivery {
  readonly name: string;
  readonly #relays: readonly IdleProcess[];
  readonly #pusher: Pusher;
  readonly #events: IncomingMessage;
  readonly #seen: string[] = [];
  #sent = 0;
  #arrived: (atMs: number) => void = () => {};

  private constructor(name: string, relays: readonly IdleProcess[], pusher: Pusher, events: IncomingMessage) {
    this.name = name;
    this.#relays = relays;
    this.#pusher = pusher;
    this.#events = events;
    let text = '';
    events.setEncoding('utf8').on('data', (chunk: string) => {
      const blocks = (text + chunk).split('\n\n');
      text = blocks.pop() ?? '';
      for (const block of blocks) this.#read(block);
    });
  }

  static async open(name: string, folder: string, settings: NodeJS.ProcessEnv = {}): Promise<RelayDelivery> {
    const env = { TIDEMARK_DATA: folder, ...settings };
    const [a, b] = [await IdleProcess.relay(env), await IdleProcess.relay(env)];
    const asked = request(`${b.url}/streams/s/ops`, { headers: { accept: 'text/event-stream' }, agent: false });
    asked.end();
    const [events] = (await once(asked, 'response')) as [IncomingMessage];
    return new RelayDelivery(name, [a, b], new Pusher(a.url), events);
  }

  async deliver(): Promise<number> {
    const body = encodePush([anOp({ opId: `op-${++this.#sent}` })]);
    const arrived = new Promise<number>((resolve) => (this.#arrived = resolve));
    const startMs = nowMs();
    const [atMs] = await Promise.all([arrived, this.#pusher.push('s', body)]);
    return atMs - startMs;
  }

  verify(): number {
    return inOrder(this.#seen, this.#sent);
  }

  async close(): Promise<void> {
    this.#events.destroy();
    this.#pusher.close();
    await Promise.all(this.#relays.map((relay) => relay.stop()));
  }

  #read(block: string): void {
    const data = /^id: \d+\ndata: (.*)$/.exec(block)?.[1];
    if (data === undefined) return;
    const atMs = nowMs();
    const { ops } = JSON.parse(data) as { ops: { op_id: string }[] };
    this.#seen.push(...ops.map(({ op_id }) => op_id));
    this.#arrived(atMs);
  }
}
