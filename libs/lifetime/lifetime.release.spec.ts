/** The cut and restore cases on a log that an earlier release has created, and that has no packs. */
import { createUnpackedLog } from '@tidemark/op-store/sqlite/testing';
import { Rig, sqlLifetimeCases } from './testing/index.ts';
import { sqlitePlace } from './testing/sqlite-place.ts';

for (const { title, run } of sqlLifetimeCases)
  test(title, async () => run(await new Rig(sqlitePlace(undefined, createUnpackedLog)).open()), 180_000);
