const EMPTY = Buffer.alloc(0);

/**
 * Collects the chunks of a body in one buffer, which is at most twice as large as they are (OPS-4). A list would take
 * hundreds of bytes for each chunk, and the client decides how small its chunks are.
 */
export class BodyBuffer {
  readonly #expectedBytes: number;
  #buffer: Buffer = EMPTY;
  #length = 0;

  /** No spare room is allocated beyond `expectedBytes`. It is not a limit, and nothing is allocated in advance. */
  constructor(expectedBytes: number) {
    this.#expectedBytes = expectedBytes;
  }

  get length(): number {
    return this.#length;
  }

  add(chunk: Buffer): void {
    const length = this.#length + chunk.length;
    if (length > this.#buffer.length) {
      const doubled = Math.min(2 * this.#buffer.length, this.#expectedBytes);
      const grown = Buffer.allocUnsafe(Math.max(length, doubled));
      this.#buffer.copy(grown, 0, 0, this.#length);
      this.#buffer = grown;
    }
    this.#buffer.set(chunk, this.#length);
    this.#length = length;
  }

  /** Returns the collected bytes, and starts again with none. */
  take(): Buffer {
    const bytes = this.#buffer.subarray(0, this.#length);
    this.#buffer = EMPTY;
    this.#length = 0;
    return bytes;
  }
}
