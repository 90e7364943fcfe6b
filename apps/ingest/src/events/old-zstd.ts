import { zstdCompressSync, zstdDecompressSync } from 'node:zlib';
import type { FastifyRequest } from 'fastify';
import { type IngestResponse, refuse } from '@tidemark/ingest';
import type { Clock } from '@tidemark/kernel';

const WARNING_MS = 3_600_000;
const REFUSAL =
  `zstd bodies get a 503, because Node ${process.versions.node} can take a truncated one for whole: ` +
  'run ingest on Node 24 from 24.22 on, or on 26.10 or newer, or let the senders use gzip';

/** Refuses zstd on a Node that would store the start of a truncated body. A 415 would make shippers drop it. */
export class OldZstd {
  readonly #clock: Clock;
  readonly #isOld = !detectsTruncation();
  #refusedAtMs = -Infinity;

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  check({ headers }: FastifyRequest): IngestResponse | undefined {
    if (!this.#isOld || headers['content-encoding']?.toLowerCase() !== 'zstd') return undefined;
    this.#refusedAtMs = this.#clock.monotonic();
    return refuse(503, REFUSAL);
  }

  warnings(): string[] {
    const isRecent = this.#clock.monotonic() - this.#refusedAtMs < WARNING_MS;
    return isRecent ? [`${REFUSAL}. This ends an hour after the last refusal`] : [];
  }
}

/** Tries Node's decoder, because Node 25 and the first releases of 26 lack fixes that 24.22 has. */
function detectsTruncation(): boolean {
  const frame = zstdCompressSync('text');
  try {
    zstdDecompressSync(Buffer.concat([frame, frame.subarray(0, -1)]));
    return false;
  } catch {
    return true;
  }
}
