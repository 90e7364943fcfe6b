import type { Socket } from 'node:net';
import type { FastifyRequest } from 'fastify';
import { type IngestResponse, type Load, readTenant } from '@tidemark/ingest';
import type { Clock } from '@tidemark/kernel';
import { refuseForStore } from '@tidemark/service-kit';

const WARNING_MS = 60_000;

/** A smaller body hardly has more records than one window. */
const LARGE_BODY_BYTES_MIN = 8192;

type Request = Pick<FastifyRequest, 'method' | 'headers' | 'params' | 'socket'>;
type Judge = Pick<Load, 'refuses' | 'scheduleRetryMs' | 'recordServedConnection' | 'floodedAtMs'>;

/** Refuses posts while ingest is beyond its capacity, so that those already admitted end in time (OPS-4). */
export class Overload {
  readonly #load: Judge;
  readonly #clock: Clock;
  readonly #fixes: readonly string[];
  /** The connections that have had a post which was not refused. */
  readonly #open = new WeakSet<Socket>();
  #refusedAtMs = -Infinity;

  /** `settings` are those that limit the calls to the stores in use. */
  constructor(load: Judge, clock: Clock, settings: readonly string[]) {
    this.#load = load;
    this.#clock = clock;
    this.#fixes = [...settings.map((setting) => `raise ${setting}`), 'send batches'];
  }

  refuses(request: Request): boolean {
    if (request.method !== 'POST') return false;
    const params = request.params as { readonly tenant?: string };
    const tenant = readTenant(params.tenant ?? request.headers['x-tenant-id']);
    if (typeof tenant !== 'string') return false;
    const refuses = this.#load.refuses(tenant, mayBeLarge(request), this.#open.has(request.socket));
    if (refuses) this.#refusedAtMs = this.#clock.monotonic();
    return refuses;
  }

  scheduleRetryMs(): number {
    return this.#load.scheduleRetryMs();
  }

  /** Returns the response, unless the service has refused the post in its line. That counts like any other refusal. */
  checked(request: FastifyRequest, response: IngestResponse): IngestResponse {
    if (response.isOverloaded) {
      this.#refusedAtMs = this.#clock.monotonic();
      return refuseForStore(request);
    }
    if (!this.#open.has(request.socket)) this.#addOpen(request.socket);
    return response;
  }

  warnings(): string[] {
    const isRecent = (atMs: number) => this.#clock.monotonic() - atMs < WARNING_MS;
    const warnings = [];
    if (isRecent(this.#refusedAtMs)) {
      warnings.push(
        `posts get a 503, because more arrive than ingest can store: ${this.#fixes.join(', ')}, or find out whether ` +
          'the queue, the store of ids or its own CPU is slow. This ends a minute after the last refusal',
      );
    }
    if (isRecent(this.#load.floodedAtMs)) {
      warnings.push(
        "ingest's CPU is full, so new connections wait and their senders can time out: add replicas or CPU, send " +
          'batches, or keep connections open. This ends a minute after it has caught up',
      );
    }
    return warnings;
  }

  #addOpen(socket: Socket): void {
    this.#open.add(socket);
    // Some senders close it without waiting for the response.
    if (socket.closed) this.#load.recordServedConnection();
    else socket.once('close', () => this.#load.recordServedConnection());
  }
}

export const hasSenderLeft = ({ socket }: Request): boolean => !socket.writable;

/** The size of a chunked or compressed body is not known before it is read. */
function mayBeLarge({ headers }: Request): boolean {
  return 'content-encoding' in headers || Number(headers['content-length'] ?? Infinity) >= LARGE_BODY_BYTES_MIN;
}
