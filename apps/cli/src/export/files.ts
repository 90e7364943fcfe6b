// An export has a folder for each stream. A file is named after the seq that follows the previous file, and is created
// only if absent, so the last file is the cursor (EXP-1).
import type { Archive } from '@tidemark/archive';
import { withPlace } from '../kit/place.ts';
import { complain, messageOf, Problem } from '../kit/terminal.ts';
import type { ExportColumn } from './columns.ts';

export const FOOTER_KEY = 'tidemark.export.1';

export type Counts = readonly (readonly [column: string, values: number])[];

/** Stored in each file. Seqs are decimal texts. Counts include the stream's earlier files. */
export interface ParquetFooter {
  readonly stream: string;
  /** The table's own stream, which differs from `stream` in a partition. */
  readonly table: string;
  readonly columns: readonly ExportColumn[];
  /** The last op that was read. Another log may have the same id at this seq, but not the same arrival. */
  readonly last: { readonly seq: string; readonly opId: string; readonly wallClock: string };
  readonly erasedThrough: string;
  /** A hash of the relay's URL. */
  readonly relay: string;
  readonly files: number;
  readonly events: number;
  readonly unfit: Counts;
  /** Absent in a file of 0.3.0, which wrote null instead of rounding. The count begins again after such a file. */
  readonly rounded?: Counts;
  /** How many ranges of deleted ops `--skip-missing` has passed. */
  readonly gaps: number;
}

export const fileAfter = (seq: bigint): string => `${String(seq + 1n).padStart(19, '0')}.parquet`;
export const isFinished = (name: string): boolean => /^\d{19}\.parquet$/.test(name);

/** Opens the place of an export for the work. */
export function withExport(text: string, endpoint: string | undefined, work: (place: Archive) => Promise<void>) {
  const outcome = 'finished files stay valid: fix this, and run the command again';
  return withPlace(text, { endpoint, noun: 'export', outcome }, work);
}

/** Reads nothing else of the file. Throws if it is damaged, or belongs to another stream. */
export async function readFooter(place: Archive, stream: string, name: string): Promise<ParquetFooter> {
  const { parquetMetadata } = await import('hyparquet');
  const file = `${stream}/${name}`;
  const end = await place.tail(file, 8);
  const bytes = end?.toString('latin1', 4) === 'PAR1' ? await place.tail(file, end.readUInt32LE() + 8) : end;
  try {
    const entry = parquetMetadata(bytes ?? new Uint8Array()).key_value_metadata?.find(({ key }) => key === FOOTER_KEY);
    if (!entry?.value) throw new Error('another program or a newer Tidemark wrote it');
    const footer = JSON.parse(entry.value) as ParquetFooter;
    if (footer.stream !== stream) throw new Error(`it has the events of ${footer.stream}`);
    if (fileAfter(BigInt(footer.last.seq)) <= name) throw new Error('it was renamed');
    return footer;
  } catch (error) {
    const fix = 'move it away and export again, or use another place';
    throw new Problem(`${file} in ${place.where} is damaged or foreign (${messageOf(error)}): ${fix}`);
  }
}

/** Returns the problem if files before the last one were removed or added. */
export function miscount({ stream, files }: ParquetFooter, names: readonly string[]): string | null {
  const found = names.filter((name) => name.endsWith('.parquet')).length;
  return found === files ? null : `${stream} has ${found} Parquet files, but ${files} were exported`;
}

export const formatCounts = (counts: Counts): string =>
  counts.map(([column, values]) => `${column} (${values})`).join(', ');

export function warnOf({ stream, unfit, gaps }: ParquetFooter): void {
  const fix = 'see _unfit and _record; to fill them, export to a new place, if necessary with other types in --columns';
  if (unfit.length > 0)
    complain(`warning: ${stream}: values that do not fit are null in ${formatCounts(unfit)}; ${fix}`);
  if (gaps > 0) complain(`warning: ${stream}: the files lack events that were deleted before their export`);
}
