import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { ManualTime } from '@tidemark/kernel/testing';
import { connectSqlite } from '@tidemark/op-store/sqlite';
import { anOp } from '@tidemark/op-store/testing';
import { viewsFile } from '@tidemark/stores/files';
import { NOTHING_FOLDED } from '@tidemark/views';
import { connectSqliteViews } from '@tidemark/views/sqlite';
import { watchForLostCommits } from './lost-commits.ts';

test.each(['append', 'appendIf'])(
  'LIF-28: an empty RELAY_SQLITE_FILE is a loss only from its first %s',
  async (how) => {
    const folder = mkdtempSync(path.join(tmpdir(), 'tidemark-lost-'));
    const file = path.join(folder, 'mistyped.sqlite');
    const settings = { TIDEMARK_DATA: folder, RELAY_INTAKE: true, RELAY_SQLITE_FILE: file };
    const time = new ManualTime();
    const { opStore } = await connectSqlite({ file, clock: time, sleeper: time });
    const views = await connectSqliteViews({ file: viewsFile(settings) });
    try {
      await views.saveMark('s', 1, { ...NOTHING_FOLDED, foldedThrough: 4n }, 0, {
        reducers: new Map([['event', 0]]),
        totals: null,
      });
      const wrap = await watchForLostCommits(settings, opStore, { base: 0n }, { info() {}, warn() {}, error() {} });
      expect((await views.mark('s'))?.notes?.lostCommits).toBeUndefined();
      const log = wrap(opStore);
      await (how === 'append' ? log.append('s', [anOp()]) : log.appendIf('s', [anOp()], 0n));
      expect((await views.mark('s'))?.notes?.lostCommits).toEqual({ from: 1n, to: 4n });
    } finally {
      await views.close();
      await opStore.close();
      rmSync(folder, { recursive: true });
    }
  },
);
