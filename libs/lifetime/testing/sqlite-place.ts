import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { markAsCopy } from '@tidemark/op-store/sqlite';
import { changeRows, connectSqliteInline } from '@tidemark/op-store/sqlite/testing';
import Database from 'better-sqlite3';
import type { Place } from './rig.ts';

const endings: (() => unknown)[] = [];
afterEach(async () => {
  for (const end of endings.splice(0).reverse()) await end();
});

/** What was registered last runs first. */
export function afterTest(end: () => unknown): void {
  endings.push(end);
}

export function closedAfterTest<T extends { close(): unknown }>(opened: T): T {
  afterTest(() => opened.close());
  return opened;
}

export function newFolder(): string {
  const folder = mkdtempSync(path.join(tmpdir(), 'tidemark-lifetime-'));
  afterTest(() => rmSync(folder, { recursive: true }));
  return folder;
}

/** `create` makes the log in another format than that of a new one. */
export function sqlitePlace(
  file = path.join(newFolder(), 'relay.sqlite'),
  create?: (file: string) => Promise<void>,
): Place & { readonly file: string } {
  const sql = async (text: string) => changeRows(file, text);
  return {
    file,
    sql,
    async open(clock) {
      if (!existsSync(file)) await create?.(file);
      return closedAfterTest(await connectSqliteInline(file, clock));
    },
    empty: async () => sqlitePlace(undefined, create),
    async copy() {
      const copy = sqlitePlace();
      await sql(`VACUUM INTO '${copy.file}'`);
      const copied = new Database(copy.file);
      markAsCopy(copied);
      copied.close();
      return copy;
    },
  };
}
