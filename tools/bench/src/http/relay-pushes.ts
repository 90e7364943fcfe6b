import { encodePush } from '@tidemark/wire';
import type { IdleProcess } from '../idle/idle-process.ts';
import { AckedLog } from '../postgres/acked-log.ts';
import { freshOps, onAll, type Shape, type Writers } from '../postgres/writers.ts';
import { Pusher, readStream } from './relay-client.ts';

/** Connections that push to one relay process. They are spread evenly over the streams. */
export class RelayPushes implements Writers {
  readonly name: string;
  readonly #relay: IdleProcess;
  readonly #shape: Shape;
  readonly #pushers: readonly Pusher[];
  readonly #acked = new AckedLog();

  constructor(name: string, relay: IdleProcess, shape: Shape) {
    this.name = name;
    this.#relay = relay;
    this.#shape = shape;
    this.#pushers = Array.from({ length: shape.connections }, () => new Pusher(relay.url));
  }

  write(untilMs: number, batch = this.#shape.batch, connections = this.#shape.connections): Promise<number> {
    return onAll(connections, untilMs, async (i) => {
      const [stream, ops] = [`s${i % this.#shape.streams}`, freshOps(batch)];
      const last = await (this.#pushers[i] as Pusher).push(stream, encodePush(ops));
      const opIds = ops.map(({ opId }) => opId);
      this.#acked.note(stream, opIds, last);
      return batch;
    });
  }

  verify(): Promise<number> {
    return this.#acked.verify((stream) => this.#read(stream));
  }

  async close(): Promise<void> {
    for (const pusher of this.#pushers) pusher.close();
    await this.#relay.stop();
  }

  async *#read(stream: string): AsyncIterable<readonly [bigint, string]> {
    for await (const [seq, { opId }] of readStream(this.#relay.url, stream)) yield [seq, opId];
  }
}
