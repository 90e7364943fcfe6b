import { MemoryViews } from '@tidemark/views/testing';
import { TITLE, compareWithRollups } from './random-rollups.ts';

test(`${TITLE}, on the memory model`, () => compareWithRollups(new MemoryViews(), 12, 40), 120_000);
