import type { Claim } from '../index.ts';
import { MemoryDedupeStore, MemoryDeduplicator } from '../testing/index.ts';
import { SeededRandom } from '@tidemark/kernel/testing';
import { SpecFolder, keyOf, statuses } from '../testing/embedded/store.ts';

const STEPS = 250;
const LEASE_MS = 30_000;

let folder: SpecFolder;
beforeEach(async () => (folder = await SpecFolder.make()));
afterEach(() => folder.end());

test.each([1, 2, 3, 4, 5, 6, 7, 8])(
  'DDP-1: random calls get the same answers as from the memory model (seed %i)',
  async (seed) => {
    const random = new SeededRandom(seed);
    const pick = (n: number) => Math.floor(random.fraction() * n);
    // Half of the seeds use a new folder, where absent ids are known, half a reopened one, where every id is read.
    const real = await (seed % 2 === 0 ? folder.open() : folder.reopen());
    const model = new MemoryDeduplicator(new MemoryDedupeStore({ clock: folder.time, random: new SeededRandom(seed) }));
    const claims: { readonly real: Claim; readonly model: Claim }[] = [];
    const seen = new Set<string>();
    // With two of three seeds ids come again for another event.
    const retentionMs = seed % 3 === 0 ? 0 : 3 * LEASE_MS;

    const steps = [reserve, reserve, commit, release, advance];
    for (let step = 0; step < STEPS; step++) await steps[pick(steps.length)]!();
    expect(seen).toEqual(new Set(['claimed', 'duplicate', 'in_flight']));

    async function reserve(): Promise<void> {
      const keys = Array.from({ length: 1 + pick(4) }, () => keyOf(`${pick(12)}`));
      const answered = await real.reserve(keys, LEASE_MS, retentionMs);
      const expected = await model.reserve(keys, LEASE_MS, retentionMs);
      expect(statuses(answered)).toEqual(statuses(expected));
      expect(eventsOf(answered)).toEqual(eventsOf(expected));
      answered.forEach((claim, i) => claims.push({ real: claim, model: expected[i]! }));
      for (const status of statuses(answered)) seen.add(status);
    }

    /** Up to two claims of any age and status. */
    function some(): { readonly real: Claim; readonly model: Claim }[] {
      return claims.length === 0 ? [] : Array.from({ length: pick(3) }, () => claims[pick(claims.length)]!);
    }

    async function commit(): Promise<void> {
      const [picked, forMs] = [some(), retentionMs === 0 ? pick(4) * LEASE_MS : retentionMs];
      await real.commit(
        picked.map((claim) => claim.real),
        forMs,
      );
      await model.commit(
        picked.map((claim) => claim.model),
        forMs,
      );
    }

    async function release(): Promise<void> {
      const picked = some();
      await real.release(picked.map((claim) => claim.real));
      await model.release(picked.map((claim) => claim.model));
    }

    async function advance(): Promise<void> {
      folder.time.advance(pick(LEASE_MS));
    }
  },
);

const eventsOf = (claims: readonly Claim[]) =>
  claims.map((claim) => (claim.status === 'claimed' ? claim.occurrence : null));
