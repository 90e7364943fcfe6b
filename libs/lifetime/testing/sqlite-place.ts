import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { MARK_AS_COPY } from '@tidemark/op-store/sqlite';
import { connectSqliteInline } from '@tidemark/op-store/sqlite/testing';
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

export function sqlitePlace(file = path.join(newFolder(), 'relay.sqlite')): Place & { readonly file: string } {
  const sql = async (text: string) => void new Database(file).exec(text).close();
  return {
    file,
    sql,
    open: async (clock) => closedAfterTest(await connectSqliteInline(file, clock)),
    empty: async () => sqlitePlace(),
    async copy() {
      const copy = sqlitePlace();
      await sql(`VACUUM INTO '${copy.file}'`);
      await copy.sql(MARK_AS_COPY);
      return copy;
    },
  };
}
