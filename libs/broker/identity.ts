// What ingest leaves in a broker, so that it and the relays can tell that broker from others. Each fact is the name of
// the last owner of a lease.
import { Fault, type Random } from '@tidemark/kernel';
import type { Broker } from './port.ts';

/** Events waited in a broker that no relay read. */
export interface Stranding {
  /** The identity of that broker. */
  readonly broker: bigint;
  /** When ingest last saw them, in whole seconds. */
  readonly atMs: number;
}

/** The `lostBy` that announces a change of broker. It makes ingest forget its ids although no event is lost. */
export const NO_TENANT = '(none)';

const IDENTITY_LEASE = 'identity';
/** Of the processes that find no identity at the same time, only the first may give one. */
const IDENTITY_LEASE_MS = 60_000;
const IDENTITY_BYTES = 3;
const IDENTITY_BITS = 8 * IDENTITY_BYTES;
const STRANDING_LEASE = 'stranded';

/** Returns a random number that stays with the broker's data, whatever its address. Null until ingest has used it. */
export async function identityOf(broker: Pick<Broker, 'leaseOwner'>): Promise<bigint | null> {
  const owner = await broker.leaseOwner(IDENTITY_LEASE);
  return owner === null ? null : BigInt(owner);
}

/** Returns the broker's identity, and gives it one if it has none. */
export async function identify(broker: Pick<Broker, 'acquireLease' | 'leaseOwner'>, random: Random): Promise<bigint> {
  const known = await identityOf(broker);
  if (known !== null) return known;
  const drawn = Buffer.from(random.bytes(IDENTITY_BYTES)).readUIntBE(0, IDENTITY_BYTES);
  await broker.acquireLease(IDENTITY_LEASE, String(drawn), IDENTITY_LEASE_MS);
  const given = await identityOf(broker);
  if (given === null) throw new Fault('unavailable', 'the broker has not kept its identity');
  return given;
}

/** Returns the latest stranding in another broker that ingest has reported to this one. */
export async function strandingOf(broker: Pick<Broker, 'leaseOwner'>): Promise<Stranding | null> {
  return decodeStranding(BigInt((await broker.leaseOwner(STRANDING_LEASE)) ?? 0));
}

/** Idempotent, and never replaces a later stranding. */
export async function reportStranding(
  broker: Pick<Broker, 'acquireLease' | 'leaseOwner'>,
  stranding: Stranding,
): Promise<void> {
  const known = await strandingOf(broker);
  if (known !== null && known.atMs >= stranding.atMs) return;
  const lease = await broker.acquireLease(STRANDING_LEASE, String(encodeStranding(stranding)), 1);
  if (lease === null) throw new Fault('unavailable', 'another ingest is reporting events in another broker');
  await lease.release();
}

/** Returns 56 bits, which fit a marker of the id store. The time is rounded up. This is a stored format. */
export function encodeStranding({ broker, atMs }: Stranding): bigint {
  return (BigInt(Math.ceil(atMs / 1000)) << BigInt(IDENTITY_BITS)) | broker;
}

export function decodeStranding(value: bigint): Stranding | null {
  if (value === 0n) return null;
  return { broker: BigInt.asUintN(IDENTITY_BITS, value), atMs: Number(value >> BigInt(IDENTITY_BITS)) * 1000 };
}
