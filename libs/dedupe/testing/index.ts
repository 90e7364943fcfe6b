import { claimCases } from './conformance/claims.ts';
import { clientCases } from './conformance/clients.ts';
import { expiryCases, occurrenceCases } from './conformance/expiry.ts';
import { fingerprintCases } from './conformance/fingerprints.ts';
import type { DedupeCase, DedupeManifest } from './conformance/harness.ts';
import { keyCases } from './conformance/keys.ts';

export type { DedupeCase, DedupeHarness, DedupeManifest } from './conformance/harness.ts';
export { dedupeMutants, memoryHarness } from './conformance/mutants.ts';
export * from './memory.ts';
export * from './scripted-deduplicator.ts';

/** What every deduplicator does. An adapter's spec runs `casesFor` its manifest. */
export const dedupeConformance: readonly DedupeCase[] = [
  ...claimCases,
  ...keyCases,
  ...expiryCases,
  ...occurrenceCases,
  ...fingerprintCases,
  ...clientCases,
];

export function casesFor(manifest: DedupeManifest): readonly DedupeCase[] {
  return dedupeConformance.filter((testCase) => testCase.needs === undefined || manifest[testCase.needs]);
}
