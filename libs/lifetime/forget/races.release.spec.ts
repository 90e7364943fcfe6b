/** A rewrite beside other work, on SQLite. tools/e2e/src/lifetime runs the same cases on Postgres. */
import { useTinyPacks } from '@tidemark/op-store/sqlite/testing';
import { forgetRaceCases, Rig } from '../testing/index.ts';
import { sqlitePlace } from '../testing/sqlite-place.ts';

for (const { title, run } of forgetRaceCases)
  test(title, async () => run(await new Rig(sqlitePlace(undefined, useTinyPacks)).open()), 180_000);
