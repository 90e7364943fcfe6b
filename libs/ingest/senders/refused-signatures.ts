import type { Clock } from '@tidemark/kernel';
import type { SenderSettings } from '@tidemark/tables';
import { streamName } from '@tidemark/wire';
import type { SignatureFailure } from '@tidemark/wire/responses';
import type { Tables } from '../tables.ts';

type Topic = { readonly tenant: string; readonly table: string };
type Run = Topic & SignatureFailure & { readonly sender: SenderSettings | null; readonly atMs: number };

/** Anyone can send a request, so a stray one must not raise a warning. */
const IN_A_ROW_MIN = 3;
const FORGET_MS = 24 * 3_600_000;

/**
 * Finds the signed tables that refuse every request, for its signature or its format. A run of refusals ends with an
 * accepted request, a change of the tenant's settings or secrets, or a day without a request.
 */
export class RefusedSignatures {
  readonly #tables: Tables;
  readonly #clock: Clock;
  readonly #runs = new Map<string, Run>();

  constructor(tables: Tables, clock: Clock) {
    this.#tables = tables;
    this.#clock = clock;
  }

  refused({ tenant, table }: Topic, error: string): void {
    const stream = streamName(tenant, table);
    const before = this.#runs.get(stream);
    const requests = before !== undefined && this.#isCurrent(before) ? before.requests + 1 : 1;
    const sender = this.#senderOf({ tenant, table });
    this.#runs.set(stream, { tenant, table, stream, requests, error, sender, atMs: this.#clock.monotonic() });
  }

  accepted({ tenant, table }: Topic): void {
    this.#runs.delete(streamName(tenant, table));
  }

  list(): SignatureFailure[] {
    return [...this.#runs.values()]
      .filter((run) => run.requests >= IN_A_ROW_MIN && this.#isCurrent(run))
      .map(({ stream, requests, error }) => ({ stream, requests, error }));
  }

  #isCurrent(run: Run): boolean {
    return run.sender === this.#senderOf(run) && this.#clock.monotonic() - run.atMs < FORGET_MS;
  }

  #senderOf({ tenant, table }: Topic): SenderSettings | null {
    const lookup = this.#tables.tenant(tenant);
    return lookup.kind === 'served' ? (lookup.tables.get(table)?.sender ?? null) : null;
  }
}
