import { useTinyPacks } from '@tidemark/op-store/sqlite/testing';
import { moveCases, MoveRig } from '../testing/index.ts';
import { sqlitePlace } from '../testing/sqlite-place.ts';

const CASE_MS = 180_000;

const withPacks = () => sqlitePlace(undefined, useTinyPacks);

// tools/e2e/src/lifetime runs all cases between different stores.
describe('a move from SQLite with packs of two ops', () => {
  for (const { title, run } of moveCases)
    test(title, async () => run(await MoveRig.between(withPacks(), withPacks())), CASE_MS);
});
