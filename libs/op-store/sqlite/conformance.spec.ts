import {
  consumerStoreConformance,
  indexedOpStoreConformance,
  prefixRegistryConformance,
  presenceBoardConformance,
} from '../testing/index.ts';
import { createUnpackedLog, useTinyPacks } from '../testing/sqlite/formats.ts';
import { Scratch } from '../testing/sqlite/scratch.ts';

let scratch: Scratch;
beforeEach(() => (scratch = new Scratch()));
afterEach(() => scratch.remove());

describe.each([
  ['as a new log', async () => {}],
  ['in the format of 0.2.0', createUnpackedLog],
  ['with packs of two ops', useTinyPacks],
])('the op store in SQLite %s', (_, create) => {
  beforeEach(() => create(scratch.file));
  const open = async () => (await scratch.open()).opStore;
  test.each(indexedOpStoreConformance)('$title', ({ run }) => run({ open, plant: (...op) => scratch.plant(...op) }));
});

describe('the prefix registry in SQLite', () => {
  const open = async () => (await scratch.open()).prefixRegistry;
  test.each(prefixRegistryConformance)('$title', ({ run }) => run({ open }));
});

describe('the presence board in SQLite', () => {
  const open = async () => (await scratch.open()).presenceBoard;
  test.each(presenceBoardConformance)('$title', ({ run }) => run({ open }));
});

describe('the consumers in SQLite', () => {
  const open = async () => (await scratch.open()).consumers;
  test.each(consumerStoreConformance)('$title', ({ run }) => run({ open }));
});
