import type { PulledOp } from '@tidemark/wire/responses';
import { shellCommand } from '@tidemark/wire/shell';
import { type Member, pointerOf } from './columns.ts';
import { topicOf } from './names.ts';
import { jsonText, membersOf, parseJson, typeOf } from './text.ts';

type Field = readonly [member: Member, value: unknown];

/** The most that a filter may have. */
const CONDITIONS_MAX = 20;
/** All voids of a table share 16 KiB. */
const VALUE_CHARS_MAX = 200;

/**
 * Returns the command that voids this event, or null if the op is no event of a table. It selects the millisecond of
 * the arrival, and the field with the id. If no field has the id, as with ids of several fields, it takes all fields.
 */
export function formatVoidCommand(
  stream: string,
  op: Pick<PulledOp, 'domain' | 'target_id' | 'value' | 'wall_clock'>,
): string | null {
  const topic = topicOf(stream);
  const arrivedMs = Date.parse(op.wall_clock);
  if (topic === null || op.domain !== 'event' || Number.isNaN(arrivedMs)) return null;
  const fields = listFields(parseJson(op.value ?? ''), []);
  const id = fields.find(([, value]) => value === op.target_id || jsonText(value) === op.target_id);
  const short = fields.filter(([, value]) => jsonText(value).length <= VALUE_CHARS_MAX);
  const conditions = id ? [id] : short.slice(0, CONDITIONS_MAX);
  if (conditions.length === 0) return null;
  return shellCommand(['table', 'void', topic.table], {
    where: jsonText(Object.fromEntries(conditions.map(([member, value]) => [pointerOf(member), value]))),
    'arrived-from': new Date(arrivedMs).toISOString(),
    'arrived-to': new Date(arrivedMs + 1).toISOString(),
    reason: 'fails a projection',
    // Even 0 is given, because the command would take the context's tenant.
    tenant: topic.tenant,
  });
}

/** Lists the strings, numbers and booleans outside of arrays, which a filter can compare exactly. */
function listFields(value: unknown, member: Member): Field[] {
  const type = typeOf(value);
  if (type === 'object') return membersOf(value).flatMap(([name, inner]) => listFields(inner, [...member, name]));
  return type === 'array' || type === 'null' ? [] : [[member, value]];
}
