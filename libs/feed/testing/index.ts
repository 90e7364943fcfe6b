export { feedCases as feedConformance } from './conformance/cases.ts';
export { type FeedHarness, memoryFeed } from './conformance/harness.ts';
export { feedMutants } from './conformance/mutants.ts';
export { MemoryChangeLog, MemoryFeed } from './memory.ts';
