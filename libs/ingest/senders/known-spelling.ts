// A CloudEvent with an escape in its id has two spellings, one for each mode. Decoding every id would double the events
// that are stored with the escape, so a record takes the spelling that the id store knows (SND-2).
import type { Deduplicator } from '@tidemark/dedupe';
import { Fault } from '@tidemark/kernel';
import type { RawRecord } from '../decode.ts';
import type { Erasures } from '../erasures.ts';
import { type PrepareContext, type Prepared, prepare, type Ready, type RecordId } from '../prepare.ts';
import { keyOf } from '../window-records.ts';
import { inOtherMode } from './cloudevents.ts';

interface LookupOptions {
  readonly deduplicator: Pick<Deduplicator, 'reserve' | 'release'>;
  readonly erasures: Erasures;
  readonly leaseMs: number;
}

/**
 * Replaces each record whose id is known in its other spelling, so that it ends as a duplicate. Only ids with an escape
 * are looked up. Throws if it cannot tell.
 */
export async function preferKnownSpellings(
  { deduplicator, erasures, leaseMs }: LookupOptions,
  context: PrepareContext,
  raw: readonly RawRecord[],
  prepared: readonly Prepared[],
  asClaimed: (record: Prepared) => Prepared,
): Promise<readonly Prepared[]> {
  const prepareOne = (record: RawRecord): Prepared => asClaimed(prepare(record, context));
  const others = raw.map((record, at) => prepareOtherSpelling(record, prepared[at], prepareOne));
  const ids = new Map(others.flatMap((other) => (other === null ? [] : [[other.id.key.id, other.id] as const])));
  if (ids.size === 0) return prepared;
  const erased = await erasures.look({ tenant: context.tenant, table: context.table.name });
  if (erased === null) throw new Fault('unavailable', 'the broker cannot tell whether known ids were erased');
  // A store of ids has no other way to ask for one.
  const keys = Array.from(ids.values(), (id) => keyOf(id, erased));
  const claims = await deduplicator.reserve(keys, leaseMs, context.table.retentionMs);
  await deduplicator.release(claims);
  if (claims.some(({ status }) => status === 'in_flight'))
    throw new Fault('unavailable', 'another request is storing an event with the same id');
  const known = new Set(claims.filter(({ status }) => status === 'duplicate').map(({ key }) => key.id));
  return prepared.map((own, at) => {
    const other = others[at];
    return other && known.has(other.id.key.id) ? other : own;
  });
}

/** Returns null unless the other spelling has another id. */
function prepareOtherSpelling(
  raw: RawRecord,
  own: Prepared | undefined,
  prepareOne: (record: RawRecord) => Prepared,
): (Ready & { id: RecordId }) | null {
  if (own?.kind !== 'ready') return null;
  const respelled = inOtherMode(raw);
  const other = respelled && prepareOne(respelled);
  if (other?.kind !== 'ready' || other.id === null || other.id.key.id === own.id?.key.id) return null;
  return { ...other, id: other.id };
}
