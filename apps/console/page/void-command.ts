import type { ListedTable, PulledOp } from '@tidemark/wire/responses';
import { shellCommand } from '@tidemark/wire/shell';
import { type Field, listFields, pointerOf } from './columns.ts';
import { topicOf } from './names.ts';
import { jsonText, parseJson } from './text.ts';

export type IdRules = Pick<ListedTable, 'id_field' | 'partition_key' | 'dedupe'>;

/** The most that a filter may have. */
const CONDITIONS_MAX = 20;
/** All voids of a table share 16 KiB. */
const VALUE_CHARS_MAX = 200;

/**
 * Returns the command that voids this event, or null if the op is no event of a table. It selects the millisecond of
 * the arrival, which the events of a request share, and the fields of the id. Only the table's file names those: the
 * op's `target_id` can be an entity or a hash. Without the file or an id, it takes all short fields.
 */
export function formatVoidCommand(
  stream: string,
  op: Pick<PulledOp, 'domain' | 'value' | 'wall_clock'>,
  table: IdRules | undefined,
): string | null {
  const topic = topicOf(stream);
  const arrivedMs = Date.parse(op.wall_clock);
  if (topic === null || op.domain !== 'event' || Number.isNaN(arrivedMs)) return null;
  const fields = listFields(parseJson(op.value ?? ''), []);
  const short = fields.filter(([, value]) => jsonText(value).length <= VALUE_CHARS_MAX);
  const conditions = findId(fields, table) ?? short.slice(0, CONDITIONS_MAX);
  if (conditions.length === 0) return null;
  return shellCommand(['table', 'void', topic.table], {
    where: formatFilter(conditions),
    'arrived-from': new Date(arrivedMs).toISOString(),
    'arrived-to': new Date(arrivedMs + 1).toISOString(),
    reason: 'fails a projection',
    // Even 0 is given, because the command would take the context's tenant.
    tenant: topic.tenant,
  });
}

function findId(fields: readonly Field[], table: IdRules | undefined): Field[] | null {
  if (table === undefined || table.dedupe === false) return null;
  const names = [table.partition_key ?? [], table.id_field].flat();
  const pointers = new Set(names.map((name) => (name.startsWith('/') ? name : pointerOf([name]))));
  const found = fields.filter(([member, value]) => pointers.has(pointerOf(member)) && value !== '');
  return found.length === pointers.size ? found : null;
}

/** Unusual spaces are escaped, because a browser copies a no-break space as a plain one. */
export function formatFilter(conditions: readonly Field[]): string {
  const filter = jsonText(Object.fromEntries(conditions.map(([member, value]) => [pointerOf(member), value])));
  return filter.replace(/[^\S ]/g, (space) => `\\u${space.charCodeAt(0).toString(16).padStart(4, '0')}`);
}
