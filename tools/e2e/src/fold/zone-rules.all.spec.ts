import { mkdtempSync, rmSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { connectSqliteViews } from '@tidemark/views/sqlite';
import { TIMEOUT_MS, TITLE, checkZoneRules } from './zone-rules.ts';

test(
  `${TITLE}, on SQLite`,
  async () => {
    const folder = mkdtempSync(path.join(os.tmpdir(), 'tidemark-zones-'));
    const views = await connectSqliteViews({ file: path.join(folder, 'views.sqlite') });
    await checkZoneRules(views).finally(() => rmSync(folder, { recursive: true }));
  },
  TIMEOUT_MS,
);
