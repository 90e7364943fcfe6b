/** The cases that guard against deleting too much or too little, on SQLite with packs of two ops. */
import { useTinyPacks } from '@tidemark/op-store/sqlite/testing';
import { Rig, sqlLifetimeCases } from './testing/index.ts';
import { sqlitePlace } from './testing/sqlite-place.ts';

for (const { title, run } of sqlLifetimeCases.filter(({ isQuick }) => isQuick))
  test(title, async () => run(await new Rig(sqlitePlace(undefined, useTinyPacks)).open()));
