/** The last valid tables stay in use while new files cannot, but not a secret or grant that was removed (SND-4). */
import type { RecordSchema, TableSettings } from '@tidemark/ingest';
import { searchBrokenJson } from '@tidemark/kernel';
import { type TableFile, type TenantFiles, tableFileName, withKeys } from '@tidemark/tables/files';

export type KeptTable = TableFile<RecordSchema> & Pick<TableSettings, 'withdrawnRoles'>;

const GRANTS = '"grants"';

/** Returns what remains of a table from the files `valid` now that they have become `files`. */
export function keptTable(table: KeptTable, valid: TenantFiles, files: TenantFiles): KeptTable {
  const kept = table.sender?.secret == null ? table : withKeys(table, files);
  const [before, now] = [textOfTable(table.name, valid), textOfTable(table.name, files)];
  // A file that cannot be read removes nobody.
  if (before === null || now === null || now === before) return kept;
  const has = searchBrokenJson(now);
  // The first grants of a table shut out all other roles.
  if (table.grants === null) return has(GRANTS) ? { ...kept, grants: [], withdrawnRoles: [] } : kept;
  const { grants: written } = JSON.parse(before) as { grants: Record<string, unknown> };
  const hasMember = (name: string, value: unknown) => has(`${JSON.stringify(name)}:${JSON.stringify(value)}`);
  if (hasMember('grants', written)) return kept;
  const roles = table.grants.map(({ role }) => role);
  return { ...kept, withdrawnRoles: roles.filter((role) => !hasMember(role, written[role])) };
}

/** Returns an empty text if the file is gone, and null if it cannot be read. */
function textOfTable(table: string, files: TenantFiles): string | null {
  const content = files.get(tableFileName(table));
  // An entry for the tenant's folder or for `tables` says that this folder cannot be read.
  if (content === undefined) return files.has('.') || files.has('tables') ? null : '';
  return content.kind === 'text' ? content.text : null;
}
