import { existsSync } from 'node:fs';
import { findDroppedVoids } from '@tidemark/fold/comparison';
import { tablesFolderOf } from '@tidemark/service-kit/store-defaults';
import type { VoidRule } from '@tidemark/tables';
import type { TenantTable } from '@tidemark/wire';
import type { Watermark } from '@tidemark/wire/responses';
import type { Read } from '../kit/api.ts';
import { fileOf, parseRules, readTable } from '../kit/table-files.ts';
import { Problem } from '../kit/terminal.ts';

type InEffect = Pick<Read<Watermark>, 'revisions' | 'void' | 'build'>;

export const shownRevisionOf = ({ revisions }: InEffect): number => revisions['(totals)'] ?? 0;

export function listInEffect({ void: entries = [] }: InEffect): VoidRule[] {
  return entries.map(({ where, arrived_from, arrived_to }) => ({
    where,
    arrivedFrom: arrived_from,
    arrivedTo: arrived_to,
  }));
}

/**
 * Returns what to do if this machine has a file of the table that is not older than the totals, but has other voids.
 * It returns null during a rebuild, when the fold-worker has a newer file too, and for a table without events.
 */
export function findUndeployedVoids(table: TenantTable, mark: InEffect): string | null {
  const folder = tablesFolderOf(process.env)?.folder;
  if (folder === undefined || mark.build || mark.revisions['(totals)'] === undefined) return null;
  const place = { folder, ...table };
  if (!existsSync(fileOf(place))) return null;
  try {
    const { revision, void: written = [] } = parseRules(place, readTable(place));
    const inEffect = listInEffect(mark);
    const differing = [...findDroppedVoids(written, inEffect), ...findDroppedVoids(inEffect, written)];
    if (revision < shownRevisionOf(mark) || differing.length === 0) return null;
    const what = `${fileOf(place)} has revision ${revision} with other voids than the totals`;
    return `${what}: deploy that file, or if it belongs to another deployment, run TIDEMARK_TABLES_DIR= tidemark ...`;
  } catch (error) {
    if (error instanceof Problem) return null;
    throw error;
  }
}
