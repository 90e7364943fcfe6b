import { LruMap } from '@tidemark/kernel';
import type { OpStore, SeenOp } from '@tidemark/op-store';
import { digestOf } from './position.ts';

/** Stands for a seq without a readable op. */
const NO_OP = '00000000';
const KNOWN_MAX = 10_000;

/** Tells one log from another by the op that it has at a seq. A log has no id that all stores and releases keep. */
export class OpDigests {
  readonly #opStore: Pick<OpStore, 'readAhead' | 'floor'>;
  /** The digests by seq and stream. One from before a rewrite of its op only costs a subscriber a snapshot. */
  readonly #known = new LruMap<string, string>(KNOWN_MAX);

  constructor(opStore: Pick<OpStore, 'readAhead' | 'floor'>) {
    this.#opStore = opStore;
  }

  async at(stream: string, seq: bigint): Promise<string> {
    if (seq === 0n) return NO_OP;
    const known = this.#known.get(`${seq} ${stream}`);
    if (known !== undefined) return known;
    // The op may be in an unreachable archive. That costs a new snapshot, and must not hold the documents back.
    const [seen] = await this.#opStore.readAhead(stream, seq - 1n, 1).catch(() => []);
    return seen?.seq === seq ? this.note(stream, seen) : NO_OP;
  }

  /** Remembers an op that was read anyway, and returns its digest. */
  note(stream: string, { seq, op }: SeenOp): string {
    if (op === null) return NO_OP;
    const { opId, lamport, site, targetKind, targetId, field, value } = op;
    return this.#known.getOrInsert(`${seq} ${stream}`, () =>
      digestOf([opId, String(lamport), String(site), targetKind, targetId, field, value]),
    );
  }

  /** Whether the digest was taken from another log. Once the op is removed, nothing shows that. */
  async isOfOtherLog(stream: string, seq: bigint, digest: string): Promise<boolean> {
    return (await this.at(stream, seq)) !== digest && (await this.#opStore.floor(stream)) < seq;
  }
}
