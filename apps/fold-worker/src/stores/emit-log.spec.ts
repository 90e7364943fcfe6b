import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { ManualTime } from '@tidemark/kernel/testing';
import { connectSqliteInline } from '@tidemark/op-store/sqlite/testing';
import { someOps } from '@tidemark/op-store/testing';
import { parseSettings } from '@tidemark/service-kit';
import { TestProcess } from '@tidemark/service-kit/testing/service';
import { copyFile } from 'node:fs/promises';
import { opLogFile } from '@tidemark/stores/files';
import { openOpLog, readerConfig } from '@tidemark/stores/op-log';
import { foldSettings } from '../config.ts';
import { EmitLogOpener } from './emit-log.ts';

const time = new ManualTime();
const SEAL = { version: 0n, id: 'move', state: 'sealed', other: 'postgres', base: 0n } as const;
const closers: (() => unknown)[] = [];
afterEach(async () => {
  for (const close of closers.splice(0).reverse()) await close();
});

function newSettings() {
  const folder = mkdtempSync(path.join(tmpdir(), 'tidemark-emit-'));
  closers.push(() => rmSync(folder, { recursive: true }));
  return parseSettings(foldSettings, 'FOLD_', { TIDEMARK_DATA: folder });
}

async function emitLogOf(settings: ReturnType<typeof newSettings>): Promise<EmitLogOpener> {
  const { context } = new TestProcess('fold-worker', time);
  const config = readerConfig(settings, {});
  const reader = await openOpLog(config, context, () => ({ round() {}, hole() {}, collision() {} }));
  const emitLog = new EmitLogOpener({ settings, context, config, reader, archive: null, onAppend() {} });
  closers.push(
    () => reader.opStore.close(),
    () => emitLog.close(),
  );
  return emitLog;
}

test.each(['before', 'after'])('PRJ-5: a log that a move seals %s the first record takes no more', async (when) => {
  const settings = newSettings();
  const { opStore, transfer } = await connectSqliteInline(opLogFile(settings), time);
  closers.push(() => opStore.close());
  const emitLog = await emitLogOf(settings);
  const append = async (prefix: string) => (await emitLog.open()).append('s', someOps(1, prefix));
  if (when === 'after') await append('a');
  await transfer.saveMark(SEAL);
  await expect(append('b')).rejects.toThrow(/was moved(?!.*must be allowed)/);
  expect(await opStore.head('s')).toBe(when === 'after' ? 1n : 0n);
});

test('PRJ-5, LIF-12: in a copy of the log, a record takes no seq that the original may have given', async () => {
  const [original, copy] = [newSettings(), newSettings()];
  const first = await emitLogOf(original);
  await (await first.open()).append('s', someOps(1, 'a'));
  for (const ending of ['', '-wal']) await copyFile(opLogFile(original) + ending, opLogFile(copy) + ending);
  const [outcome] = await (await (await emitLogOf(copy)).open()).append('s', someOps(1, 'b'));
  expect(outcome!.seq).toBeGreaterThan(1_000_000n);
});
