// The subcommands that decide which records become rejects, and that get those records back.
import { findSpareIdField, withNewId } from '@tidemark/ingest/new-id';
import { counted } from '@tidemark/kernel/counted';
import { type Reject, parseReject, rejectsTable } from '@tidemark/tables';
import { type Field, streamName } from '@tidemark/wire';
import type { StreamEnds } from '@tidemark/wire/responses';
import { targetOf } from '../context/contexts.ts';
import { streamRoute } from '../kit/api.ts';
import type { Call } from '../kit/command.ts';
import { complain, EXIT, Problem, sayAll, sayJson, sayRaw, usage } from '../kit/terminal.ts';
import { readToHead } from '../reading/to-head.ts';
import { folderOfTables, listOf, tenantOf } from './commands.ts';
import { fileOf, parseTable, readTable, type TablePlace, UNWRITTEN, writeTable } from './files.ts';
import { hasTableNamedLikeRejects, NAME_TAKEN } from './risks.ts';

export async function rejects(call: Call): Promise<void> {
  const [table, action] = call.args;
  if (!table || (action !== 'on' && action !== 'off' && action !== 'print'))
    throw usage('rejects: give the table, and print, on or off');
  if (action === 'print') return print(call, table);
  if (call.flags.has('new-ids')) throw usage(`--new-ids has no effect with ${action}; ${UNWRITTEN}`);
  const place = { folder: folderOfTables(), tenant: tenantOf(call), table };
  const isOn = action === 'on';
  const members = { ...readTable(place), keep_rejects: isOn ? undefined : false };
  const file = writeTable(place, members);
  const notes = isOn ? notesOnKeeping(place) : notesOnDropping(place);
  if (call.json) sayJson({ stream: streamName(place.tenant, table), keep_rejects: isOn, written: [file], notes });
  else sayAll([`wrote ${file}: rejects are ${action}`, ...notes]);
}

function notesOnKeeping(place: TablePlace): string[] {
  if (parseTable(place, readTable(place)).rejects === 'no_totals') return ['this has no effect until it has a total'];
  return hasTableNamedLikeRejects(place) ? [`${NAME_TAKEN.what}: ${NAME_TAKEN.fix}`] : [];
}

function notesOnDropping(place: TablePlace): string[] {
  const hasSender = readTable(place).sender !== undefined;
  return [
    'invoices no longer notice a reused id, or a refused record of a batch: senders must check their responses',
    ...(hasSender ? ["the sender's route still keeps the records that it refuses"] : []),
    `earlier rejects stay until tidemark erase ${streamName(place.tenant, rejectsTable(place.table))}`,
  ];
}

/** Prints the record of each reject in the log as a line, and fails afterwards if some could not be printed. */
async function print(call: Call, table: string): Promise<void> {
  const tenant = tenantOf(call);
  const idField = call.flags.has('new-ids') ? spareIdFieldOf({ folder: folderOfTables(), tenant, table }) : null;
  const relay = targetOf(call).api('relay');
  const stream = streamName(tenant, rejectsTable(table));
  const ends = await relay.request<StreamEnds>('GET', `${streamRoute(stream)}/head`);
  if (BigInt(ends.head) === 0n)
    throw new Problem(
      `there is no stream ${stream}: the table has never had rejects, or has another name`,
      EXIT.notFound,
    );
  let found = 0;
  let truncated = 0;
  for await (const { ops } of readToHead(relay, stream, { since: BigInt(ends.floor), head: BigInt(ends.head) })) {
    const page = ops.flatMap(({ value }) => parseReject(value ?? '') ?? []);
    const whole = page.filter((reject) => !isTruncated(reject));
    found += page.length;
    truncated += page.length - whole.length;
    const records = whole.map((reject) => (idField === null ? reject.text : withNewId(reject, idField)));
    // In JSON a line break is white space.
    const lines = records.map((record) => record.replaceAll(/[\r\n]/g, ' '));
    sayRaw(lines, '\n');
  }
  const gaps: string[] = [];
  if (truncated > 0) gaps.push(`left out ${counted(truncated, 'record')} of which only the beginning was kept`);
  if (BigInt(ends.floor) > BigInt(ends.erased_through ?? ends.floor))
    gaps.push(`left out the rejects through seq ${ends.floor}, which retention has deleted`);
  if (gaps.length > 0) throw new Problem([...gaps, `the others were printed; see tidemark documents ${stream}`]);
  if (found === 0) complain(`${stream} has no rejects`);
}

function spareIdFieldOf(place: TablePlace): Field {
  const { idField, fold } = parseTable(place, readTable(place));
  const field = findSpareIdField(idField, fold);
  if (field !== undefined) return field;
  throw usage(
    `--new-ids would change the usage, because totals read every field of the id (${idField.text}): ` +
      `add a field to "id_field" in ${fileOf(place)} first`,
  );
}

/** A text that is whole can be shorter than its record too, because a write key is removed from it. */
function isTruncated({ text, bytes }: Reject): boolean {
  if (Buffer.byteLength(text) >= bytes) return false;
  try {
    JSON.parse(text);
    return false;
  } catch {
    return true;
  }
}

export function repeats(call: Call): void {
  const [table, names] = call.args;
  if (!table || !names)
    throw usage('repeats: give the table and the fields that retries change, such as: calls sent_at');
  const place = { folder: folderOfTables(), tenant: tenantOf(call), table };
  const members = readTable(place);
  const before = [members.ignore_in_repeats ?? []].flat() as string[];
  const named = listOf(names);
  const removes = call.flags.has('remove');
  const absent = named.find((name) => !before.includes(name));
  if (removes && absent !== undefined) {
    const what = `${fileOf(place)} does not ignore ${absent}; it ignores: ${before.join(', ') || 'none'}`;
    throw new Problem(what, EXIT.notFound);
  }
  const ignored = removes ? before.filter((name) => !named.includes(name)) : [...new Set([...before, ...named])];
  const file = writeTable(place, { ...members, ignore_in_repeats: ignored.length === 0 ? undefined : ignored });
  const notes = removes
    ? ['a repeat of a record that was stored while these fields were ignored now counts as another record']
    : ['this applies to records that are stored from now on'];
  const stream = streamName(place.tenant, table);
  if (call.json) sayJson({ stream, ignore_in_repeats: ignored, written: [file], notes });
  else sayAll([`wrote ${file}: a repeat may differ in: ${ignored.join(', ') || 'no field'}`, ...notes]);
}
