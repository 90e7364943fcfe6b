import type { Socket } from 'node:net';
import type { HttpBounds } from './http-server.ts';

type Payload = string | Uint8Array;
/** A request that was injected has a socket without timers. */
type Reader = Partial<Pick<Socket, 'setTimeout' | 'timeout'>>;

/** Answers up to this size have memory of their own, a quarter as much, so that large ones cannot keep them out. */
const SMALL_BYTES_MAX = 64 * 1024;
const SMALL_PART = 1 / 4;

/** The memory is crowded from the first part of its limit until it is below the second. */
const CROWDED = { from: 3 / 4, until: 1 / 2 };

/**
 * The memory of answers that clients have not read yet (OPS-4). While it is crowded, readers of large answers get far
 * less time to take more bytes, so that those who have stalled make room. Node's timer of a socket ends it only if
 * none of its pending bytes have left meanwhile.
 */
export class UnreadResponses {
  readonly #bounds: HttpBounds;
  readonly #bytes = { small: 0, large: 0 };
  /** Answers that requests may share, with the number of those requests. */
  readonly #shared = new Map<Payload, number>();
  /** Connections that wait for large answers, with the number of those answers. */
  readonly #readers = new Map<Reader, number>();
  #isCrowded = false;

  constructor(bounds: HttpBounds) {
    this.#bounds = bounds;
  }

  get bytes(): number {
    return this.#bytes.small + this.#bytes.large;
  }

  /** Whether the limit for answers of this size is not reached yet. Bytes that are held already cost nothing more. */
  hasRoom(payload: Payload, bytes: number): boolean {
    const { bodiesBytesMax } = this.#bounds;
    if (this.#shared.has(payload)) return true;
    if (bytes > SMALL_BYTES_MAX) return this.#bytes.large < bodiesBytesMax;
    return this.#bytes.small < bodiesBytesMax * SMALL_PART;
  }

  /** Counts the answer, also beyond the limit, until the returned function is called. */
  hold(reader: Reader, payload: Payload, bytes: number): () => void {
    const size = bytes > SMALL_BYTES_MAX ? 'large' : 'small';
    const change = (by: 1 | -1) => {
      const isCountedByOther = typeof payload !== 'string' && count(this.#shared, payload, by);
      if (!isCountedByOther) this.#bytes[size] += by * bytes;
      if (size === 'small') return;
      count(this.#readers, reader, by);
      this.#noteCrowding();
      // After its answer a connection has the timer of an idle one, which must stay.
      if (by === 1 || reader.timeout === this.#bounds.crowdedStalledMsMax) this.limitStalling(reader);
    };
    change(1);
    return () => change(-1);
  }

  /** Lets the connection be closed if it takes no bytes for too long. */
  limitStalling(reader: Reader): void {
    const { crowdedStalledMsMax, stalledMsMax } = this.#bounds;
    const isInTheWay = this.#isCrowded && this.#readers.has(reader);
    reader.setTimeout?.(isInTheWay ? Math.min(crowdedStalledMsMax, stalledMsMax) : stalledMsMax);
  }

  #noteCrowding(): void {
    const part = this.#isCrowded ? CROWDED.until : CROWDED.from;
    const isCrowded = this.#bytes.large >= part * this.#bounds.bodiesBytesMax;
    if (isCrowded === this.#isCrowded) return;
    this.#isCrowded = isCrowded;
    for (const reader of this.#readers.keys()) this.limitStalling(reader);
  }
}

/** Adds or removes one holder of the key. Returns whether it has others. */
function count<Key>(holders: Map<Key, number>, key: Key, by: 1 | -1): boolean {
  const before = holders.get(key) ?? 0;
  if (before + by === 0) holders.delete(key);
  else holders.set(key, before + by);
  return Math.min(before, before + by) > 0;
}
