// Keeps `plain_ids` of a table's placement in the id store too, where it outlasts a change of broker (PAR-9). With
// another form, a table of 0.14.0 that numbers the events of each key would take most of them for duplicates.
import type { Placement } from '@tidemark/broker';
import { type Deduplicator, MARKER_TABLE } from '@tidemark/dedupe';
import { type TenantTable, idempotencyKey } from '@tidemark/wire';

export type Markers = Pick<Deduplicator, 'saveMarkers'>;

/** The values of the marker. This is a stored format. */
const FORMS = { unknown: 0n, withKey: 1n, plain: 2n } as const;

/** Returns the placement with the form of ids that the id store knows, if it knows one. */
export const withKnownForm = (markers: Markers, table: TenantTable, placement: Placement): Promise<Placement> =>
  mark(markers, table, placement, FORMS.unknown);

/** Like `withKnownForm`, but an id store that knows no form keeps that of the placement for good. */
export const keepForm = (markers: Markers, table: TenantTable, placement: Placement): Promise<Placement> =>
  mark(markers, table, placement, placement.plain_ids ? FORMS.plain : FORMS.withKey);

async function mark(markers: Markers, table: TenantTable, placement: Placement, form: bigint): Promise<Placement> {
  if (placement.partition_key === undefined) return placement;
  const id = `form/${idempotencyKey(table.tenant, table.table, '')}`;
  const key = { tenant: '', table: MARKER_TABLE, id, fingerprint: form };
  const [known] = await markers.saveMarkers([{ key, seen: FORMS.unknown }]);
  if (known === FORMS.unknown) return placement;
  const { plain_ids: _, ...others } = placement;
  return known === FORMS.plain ? { ...others, plain_ids: true } : others;
}
