import { decodePage, type Op } from '@tidemark/wire';
import { Connection } from './connection.ts';

const PAGE = 1000;

/** Pushes to one relay, one push at a time. */
export class Pusher {
  readonly #url: string;
  #connection: Connection | undefined;

  constructor(url: string) {
    this.#url = url;
  }

  /** Returns the seq of the last op. */
  async push(stream: string, body: string): Promise<bigint> {
    // The first push opens it, because a relay soon closes a connection that has never sent a request.
    this.#connection ??= await Connection.open(this.#url);
    const answer = await this.#connection.post(`/streams/${stream}/ops`, body);
    if (answer.status !== 200) throw new Error(`a push was answered ${answer.status}: ${answer.body}`);
    return BigInt(/tidemark-seq: (\d+)/i.exec(answer.head)?.[1] as string);
  }

  close(): void {
    this.#connection?.close();
  }
}

/** Reads a whole stream in which no seq is burned, so that the ops of a page have consecutive seqs. */
export async function* readStream(url: string, stream: string): AsyncIterable<readonly [seq: bigint, op: Op]> {
  const connection = await Connection.open(url);
  for (let since = 0n; ;) {
    const { body } = await connection.get(`/streams/${stream}/ops?since=${since}&limit=${PAGE}`);
    const { ops, next } = decodePage(body);
    if (next === since) return connection.close();
    for (const op of ops) yield [++since, op];
    since = next;
  }
}
