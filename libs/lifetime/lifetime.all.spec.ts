/** The cases that lifetime.spec.ts leaves out. tools/e2e/src/lifetime runs all cases on Postgres and DynamoDB. */
import { createUnpackedLog, useTinyPacks } from '@tidemark/op-store/sqlite/testing';
import Database from 'better-sqlite3';
import { recogniseCopy } from './restore/copy.ts';
import { sqlLifetimeCases, Rig } from './testing/index.ts';
import { closedAfterTest, sqlitePlace } from './testing/sqlite-place.ts';

const CASE_MS = 180_000;

const withPacks = () => sqlitePlace(undefined, useTinyPacks);

describe('on SQLite, with packs of two ops', () => {
  for (const { title, run } of sqlLifetimeCases.filter(({ isQuick }) => !isQuick))
    test(title, async () => run(await new Rig(withPacks()).open()), CASE_MS);
});

test('LIF-22: the format stays that of older builds until the first cut or restore', async () => {
  for (const change of [(rig: Rig) => rig.retain({ ops: 1 }), (rig: Rig) => recogniseCopy(rig.parts, 'restored')]) {
    const place = sqlitePlace(undefined, createUnpackedLog);
    const rig = await new Rig(place).open();
    const format = () => closedAfterTest(new Database(place.file)).pragma('user_version', { simple: true });
    await rig.push(10);
    await rig.retain({});
    expect(format()).toBe(3);
    await change(rig);
    expect(format()).toBe(4);
  }
});
