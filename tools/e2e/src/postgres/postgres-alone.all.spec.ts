import { SeededRandom } from '@tidemark/kernel/testing';
import { serverTests } from '@tidemark/tools-services/testing';
import { withSite } from './postgres-alone.ts';
import { countsIn } from './same-ids.ts';
import { buildServices } from '../testing/service-process.ts';

beforeAll(buildServices);

serverTests('postgres')(
  'BRK-4, DDP-2, RLY-4: two replicas of each service on one Postgres lose, double and reorder nothing while they are killed',
  ({ endpoint }) =>
    withSite({ databaseUrl: endpoint, random: new SeededRandom(1) }, async (site) => {
      await site.underLoad(() => site.kill(8));
      expect(site.answered).toBeGreaterThan(50);
      await site.verify();
      // Each event went into the queue once, in one transaction with its id.
      expect(await countsIn(endpoint)).toEqual({ queued: site.answered, unclaimed: site.answered });
    }),
  180_000,
);
