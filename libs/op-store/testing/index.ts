import type { ConformanceCase } from '@tidemark/kernel/testing';
import { appendCases, fidelityCases, sharingCases } from './conformance/append.ts';
import { changesCases } from './conformance/changes.ts';
import { conditionalBatchCases, conditionCases } from './conformance/condition.ts';
import type { IndexedOpStoreHarness, OpStoreHarness } from './conformance/harness.ts';
import { aheadCases, readCases } from './conformance/read.ts';
import { rewriteCases } from './conformance/rewrite.ts';
import { erasingCases, listingCases } from './conformance/streams.ts';

export * from './conformance/consumers.ts';
export * from './conformance/harness.ts';
export { memoryOpStore, opStoreMutants } from './conformance/op-store-mutants.ts';
export {
  memoryPrefixRegistry,
  memoryPresenceBoard,
  prefixRegistryMutants,
  presenceBoardMutants,
} from './conformance/replica-mutants.ts';
export { prefixRegistryConformance, presenceBoardConformance } from './conformance/replicas.ts';
export * from './layout.ts';
export * from './memory.ts';
export * from './memory-consumers.ts';

/** What every op store does; each adapter's spec runs all of it. */
export const opStoreConformance: readonly ConformanceCase<OpStoreHarness>[] = [
  ...appendCases,
  ...conditionCases,
  ...conditionalBatchCases,
  ...readCases,
  ...aheadCases,
  ...fidelityCases,
  ...sharingCases,
  ...listingCases,
  ...erasingCases,
  ...rewriteCases,
];

/** The same, and what a store does that can tell which streams changed. */
export const indexedOpStoreConformance: readonly ConformanceCase<IndexedOpStoreHarness>[] = [
  ...opStoreConformance,
  ...changesCases,
];
