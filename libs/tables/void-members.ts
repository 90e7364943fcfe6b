import { z } from 'zod';
import { asFault } from '@tidemark/kernel';
import { parseWhere } from '@tidemark/views';
import { type JsonObject, type JsonValue, readTimeBound, writeJson } from '@tidemark/wire';
import type { VoidRule } from './fold-rules.ts';
import { refuse } from './members.ts';

const ENTRIES_MAX = 100;
/** The list is stored with every watermark of the table. */
const BYTES_MAX = 16_384;
const SHORTEN = 'replace several entries by one with a wider filter, or post the opposite amounts';
const TIME = 'must be a date or a time, such as 2026-03-04 or 2026-03-04T09:30:00+01:00';
const REASON = 'must say why the events are wrong';

/** Returns the time in UTC, or null if the text is none. A time without an offset is in UTC. */
export function parseArrival(text: string): string | null {
  const time = readTimeBound(text);
  return time && new Date(time.wallMs - (time.offsetMs ?? 0)).toISOString();
}

const arrival = z.string(TIME).transform((text, context) => parseArrival(text) ?? refuse(context, TIME));

const entry = z.strictObject({
  where: z.record(z.string(), z.unknown(), 'must be an object of conditions, such as {"model": "large"}'),
  arrived_from: arrival.optional(),
  arrived_to: arrival,
  reason: z.string(REASON).regex(/\S/, REASON),
});

/** The field `void` of a table's file. */
export const voidList = z
  .array(entry, 'must be a list of entries, as tidemark table void writes them')
  .max(ENTRIES_MAX, `can have at most ${ENTRIES_MAX} entries; ${SHORTEN}`)
  .default([]);

/** Conditions are taken from `source`, the whole file, because their numbers may have more digits than a double. */
export function buildVoidRules(
  entries: z.output<typeof voidList>,
  source: JsonValue,
  context: z.core.$RefinementCtx,
): VoidRule[] {
  const written = ((source as JsonObject).members.get('void') ?? []) as JsonObject[];
  if (Buffer.byteLength(writeJson(written)) > BYTES_MAX)
    context.addIssue({ code: 'custom', path: ['void'], message: `can have at most ${BYTES_MAX} bytes; ${SHORTEN}` });
  return entries.map(({ arrived_from = null, arrived_to }, at) => {
    const where = writeJson(written[at]!.members.get('where')!);
    const rule = { where, arrivedFrom: arrived_from, arrivedTo: arrived_to };
    const message = findProblem(rule);
    if (message !== null) context.addIssue({ code: 'custom', path: ['void', at], message });
    return rule;
  });
}

function findProblem({ where, arrivedFrom, arrivedTo }: VoidRule): string | null {
  if (arrivedFrom !== null && Date.parse(arrivedFrom) >= Date.parse(arrivedTo))
    return `the range of arrival is empty: it must begin before its end, ${arrivedTo}`;
  try {
    return parseWhere(where).length > 0 ? null : 'where: must name a field, as in {"model": "large"}';
  } catch (thrown) {
    return asFault(thrown).message;
  }
}
