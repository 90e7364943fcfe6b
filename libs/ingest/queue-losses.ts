import { type Broker, type QueueContinuity, type Restore, announceRestore, restoresOf } from '@tidemark/broker';
import type { DedupeKey, Deduplicator } from '@tidemark/dedupe';
import { type Clock, LEASE_MS_DEFAULT, highest } from '@tidemark/kernel';
import { idempotencyKey } from '@tidemark/wire';

interface QueueLossesParts {
  readonly broker: Pick<Broker, 'continuityOf' | 'acquireLease' | 'leaseOwner'>;
  readonly deduplicator: Pick<Deduplicator, 'reserve' | 'commit'>;
  readonly clock: Clock;
  /** Tells this broker from others that use, or have used, the same id store. Null if nothing does. */
  readonly place: string | null;
}

/** No table has this name, because a table is named after its file. */
export const MARKER_TABLE = '/queue';
const WARNING_MS = 24 * 3_600_000;
const TENANTS_NAMED_MAX = 10;
const MARKERS_TOGETHER = 256;

/**
 * Notices that a queue has lost events, and announces it like a restore, so that their ids no longer make a repeat a
 * duplicate (BRK-10).
 *
 * A queue may be replaced while no ingest runs. So the id store has a marker for each tenant: a key whose fingerprint
 * is that of the queue that got the events. Like every key, it counts only until the next restore.
 */
export class QueueLosses {
  readonly #parts: QueueLossesParts;
  /** The losses of each queue that have been announced. */
  readonly #losses = new Map<string, number>();
  /** The marker of each tenant that the id store is known to have. */
  readonly #markers = new Map<string, DedupeKey>();
  #restores: readonly Restore[] = [];

  constructor(parts: QueueLossesParts) {
    this.#parts = parts;
  }

  /** The losses of the last day, whichever process found them. */
  warnings(): string[] {
    return this.#restores
      .filter(({ lostBy, atMs }) => lostBy !== undefined && this.#parts.clock.now() < atMs + WARNING_MS)
      .map(
        ({ lostBy, atMs }) =>
          `the queue of tenant ${lostBy} was replaced, purged or set back before ${new Date(atMs).toISOString()}, and ` +
          'events that waited in it are lost: send them again; those with an id are stored once. If the queue is an ' +
          'older copy, repeat the erasures since. This warning ends after a day',
      );
  }

  /** If it rejects, the next call finds the same losses. Calls must not overlap. */
  async check(tenants: readonly string[]): Promise<void> {
    const { broker } = this.#parts;
    const queues = await broker.continuityOf(tenants);
    let restores = await restoresOf(broker);
    const lost = await this.#replaced(queues, baseOf(restores));
    // Every ingest sees a purge, and the first one announces it.
    const isAnnounced = restores[0]?.lostBy !== undefined && baseOf(restores) > baseOf(this.#restores);
    for (const [tenant, { losses }] of queues)
      if (!isAnnounced && losses > (this.#losses.get(tenant) ?? 0)) lost.add(tenant);
    if (lost.size > 0) {
      await this.#announce([...lost], baseOf(restores));
      restores = await restoresOf(broker);
      await this.#replaced(queues, baseOf(restores));
    }
    this.#restores = restores;
    for (const [tenant, { losses }] of queues) this.#losses.set(tenant, losses);
  }

  /** Stores the missing markers, and returns the tenants whose marker is that of another queue. */
  async #replaced(queues: ReadonlyMap<string, QueueContinuity>, base: bigint): Promise<Set<string>> {
    const { deduplicator, place } = this.#parts;
    const markers = [...queues].flatMap(([tenant, { identity }]): DedupeKey[] => {
      if (place === null || identity === null) return [];
      const fingerprint = BigInt.asUintN(56, BigInt(`0x${idempotencyKey(tenant, MARKER_TABLE, identity)}`));
      const known = this.#markers.get(tenant);
      if (known?.fingerprint === fingerprint && known.erasures === base) return [];
      return [{ tenant, table: MARKER_TABLE, id: place, erasures: base, fingerprint }];
    });
    const replaced = new Set<string>();
    while (markers.length > 0) {
      const claims = await deduplicator.reserve(markers.splice(0, MARKERS_TOGETHER), LEASE_MS_DEFAULT);
      await deduplicator.commit(claims, 0);
      for (const { key, ...claim } of claims) {
        if (claim.status === 'duplicate' && (claim.fingerprint ?? key.fingerprint) !== key.fingerprint)
          replaced.add(key.tenant);
        else if (claim.status !== 'in_flight') this.#markers.set(key.tenant, key);
      }
    }
    return replaced;
  }

  async #announce(tenants: readonly string[], above: bigint): Promise<void> {
    const { broker, clock } = this.#parts;
    // The broker may have lost these too, and tables with a retention find their op ids by them.
    for (const restore of this.#restores.toReversed()) await announceRestore(broker, restore);
    const more = tenants.length > TENANTS_NAMED_MAX ? ` and ${tenants.length - TENANTS_NAMED_MAX} more` : '';
    const lostBy = tenants.slice(0, TENANTS_NAMED_MAX).join(', ') + more;
    const atMs = Math.floor(clock.now());
    await announceRestore(broker, { base: highest(BigInt(atMs) * 1000n, above + 1000n), atMs, lostBy });
  }
}

const baseOf = (restores: readonly Restore[]): bigint => restores[0]?.base ?? 0n;
