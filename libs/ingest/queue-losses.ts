import {
  type Broker,
  type Checkpoint,
  type QueueContinuity,
  type Restore,
  announceRestore,
  nameTenants,
  restoresOf,
} from '@tidemark/broker';
import { type DedupeKey, type Deduplicator, lapsedClaim, MARKER_TABLE, storedKeyOf } from '@tidemark/dedupe';
import { type Clock, LEASE_MS_DEFAULT, highest } from '@tidemark/kernel';
import { idempotencyKey, tenantOfQueue } from '@tidemark/wire';

interface QueueLossesParts {
  readonly broker: Pick<Broker, 'continuityOf' | 'acquireLease' | 'leaseOwner'>;
  readonly deduplicator: Pick<Deduplicator, 'reserve' | 'commit'>;
  readonly clock: Clock;
  /** Tells this broker from others that use, or have used, the same id store. */
  readonly place: string;
}

type Marker = Checkpoint & { readonly key: DedupeKey };

const WARNING_MS = 24 * 3_600_000;
const MARKERS_TOGETHER = 256;

/**
 * Notices that a queue has lost events, and announces it like a restore, so that their ids no longer make a repeat a
 * duplicate (BRK-10).
 *
 * That may happen while no ingest runs. So the id store has markers for each queue: keys whose fingerprints are its
 * identity and its checkpoints at the last check. Like all keys, they count only until the next restore.
 */
export class QueueLosses {
  readonly #parts: QueueLossesParts;
  /** The losses of each queue that have been announced. */
  readonly #losses = new Map<string, number>();
  /** The value of each marker that this process last read or wrote, by stored key. */
  readonly #saved = new Map<string, bigint>();
  #restores: readonly Restore[] = [];
  /** The base under which idle queues have markers too. */
  #markedBase: bigint | null = null;

  constructor(parts: QueueLossesParts) {
    this.#parts = parts;
  }

  /** The losses of the last day, whichever process found them. */
  warnings(): string[] {
    return this.#restores
      .filter(({ lostBy, atMs }) => lostBy !== undefined && this.#parts.clock.now() < atMs + WARNING_MS)
      .map(
        ({ lostBy, atMs }) =>
          `the queue of tenant ${lostBy} was replaced, purged or rolled back before ${new Date(atMs).toISOString()}, and ` +
          'events that waited in it are lost: send them again; those with an id are stored once. If the queue is an ' +
          'older copy, repeat the erasures since. This warning ends after a day',
      );
  }

  /** If it rejects, the next call finds the same losses. Calls must not overlap. */
  async check(tenants: readonly string[]): Promise<void> {
    const { broker } = this.#parts;
    // This is read first, so that a state from before a loss is never saved under the base that announces it.
    let restores = await restoresOf(broker);
    const base = baseOf(restores);
    if (base !== baseOf(this.#restores)) this.#saved.clear();
    const queues = new Map(await broker.continuityOf(tenants, base === this.#markedBase));
    const suspects = await this.#compare(queues, base);
    // Another ingest may have saved a later state since the queues were read.
    for (const tenant of suspects) queues.delete(tenant);
    if (suspects.size > 0) for (const entry of await broker.continuityOf([...suspects])) queues.set(...entry);
    const lost = suspects.size > 0 ? await this.#compare(queues, base) : suspects;
    // Every ingest sees a setback, and the first one announces it.
    const isAnnounced = restores[0]?.lostBy !== undefined && base > baseOf(this.#restores);
    for (const [tenant, { losses }] of queues)
      if (!isAnnounced && losses > (this.#losses.get(tenant) ?? 0)) lost.add(tenant);
    if (lost.size > 0) {
      await this.#announce([...new Set([...lost].map(tenantOfQueue))], base);
      restores = await restoresOf(broker);
    }
    this.#restores = restores;
    for (const [tenant, { losses }] of queues) this.#losses.set(tenant, losses);
    await this.#save(this.#markersOf(queues, baseOf(restores)));
    this.#markedBase = base;
  }

  /** Returns the tenants whose queues have lost events since their markers were saved. Creates missing markers. */
  async #compare(queues: ReadonlyMap<string, QueueContinuity>, base: bigint): Promise<Set<string>> {
    const { deduplicator } = this.#parts;
    const markers = this.#markersOf(queues, base);
    const unread = markers.map(({ key }) => key).filter((key) => !this.#saved.has(storedKeyOf(key)));
    while (unread.length > 0) {
      const claims = await deduplicator.reserve(unread.splice(0, MARKERS_TOGETHER), LEASE_MS_DEFAULT);
      await deduplicator.commit(claims, 0);
      for (const { key, ...claim } of claims) {
        const saved = claim.status === 'duplicate' ? claim.fingerprint : undefined;
        if (claim.status !== 'in_flight') this.#saved.set(storedKeyOf(key), saved ?? key.fingerprint!);
      }
    }
    const lost = markers.filter((one) => one.hasLostSince(this.#saved.get(storedKeyOf(one.key)) ?? one.value));
    return new Set(lost.map(({ key }) => key.tenant));
  }

  #markersOf(queues: ReadonlyMap<string, QueueContinuity>, erasures: bigint): Marker[] {
    // The stores hash a long id, and a move would report it as lost.
    const place = idempotencyKey('', MARKER_TABLE, this.#parts.place);
    return [...queues].flatMap(([tenant, { identity, checkpoints }]) => {
      const value = BigInt.asUintN(56, BigInt(`0x${idempotencyKey(tenant, MARKER_TABLE, identity ?? '')}`));
      const markers = [{ value, hasLostSince: (saved: bigint) => saved !== value }, ...checkpoints].map((one, nth) => ({
        ...one,
        key: { tenant, table: MARKER_TABLE, id: `${place} ${nth}`, erasures, fingerprint: one.value },
      }));
      return identity === null ? markers.slice(1) : markers;
    });
  }

  /** Overwrites the markers that have changed. */
  async #save(markers: readonly Marker[]): Promise<void> {
    const changed = markers.filter(({ key, value }) => this.#saved.get(storedKeyOf(key)) !== value);
    while (changed.length > 0) {
      const claims = changed.splice(0, MARKERS_TOGETHER).map(({ key }) => lapsedClaim(key));
      await this.#parts.deduplicator.commit(claims, 0);
      for (const { key } of claims) this.#saved.set(storedKeyOf(key), key.fingerprint!);
    }
  }

  async #announce(tenants: readonly string[], above: bigint): Promise<void> {
    const { broker, clock } = this.#parts;
    // The broker may have lost these too, and tables with a retention find their op ids by them.
    for (const restore of this.#restores.toReversed()) await announceRestore(broker, restore);
    const lostBy = nameTenants(tenants);
    const atMs = Math.floor(clock.now());
    await announceRestore(broker, { base: highest(BigInt(atMs) * 1000n, above + 1000n), atMs, lostBy });
  }
}

const baseOf = (restores: readonly Restore[]): bigint => restores[0]?.base ?? 0n;
