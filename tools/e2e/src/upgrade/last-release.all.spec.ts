/**
 * The last release, built from its commit, writes data that this build opens. every-release.release.spec.ts has more
 * cases.
 */
import { LAST_RELEASE } from '@tidemark/tools-services';
import { serverTests } from '@tidemark/tools-services/testing';
import { CallsSite } from '../partitions/job.ts';
import { onPostgres } from '../testing/lifetime-drill.ts';
import { buildRelease, current } from '../testing/release.ts';
import { buildServices } from '../testing/service-process.ts';
import { NO_LIFETIME } from './every-release.ts';
import { handOverFeatures } from './features.ts';
import { type HandOver, handOverStores } from './hand-over.ts';
import { takeTurnsOnInvoices } from './invoices.ts';

const CASE_MS = 300_000;
const postgresTest = serverTests('postgres');
let released: string;
let upgrade: HandOver;

beforeAll(async () => {
  [released] = await Promise.all([buildRelease(LAST_RELEASE), buildServices()]);
  upgrade = { from: released, to: current };
}, CASE_MS);

postgresTest(
  'a whole Postgres of the last release opens with log, queued events, ids and views, and subscribers go on',
  async ({ endpoint }) => handOverStores(upgrade, { ...(await onPostgres(endpoint)).env, ...NO_LIFETIME }),
  CASE_MS,
);

test(
  'INV-3: the invoices of the last release continue, also after a rollback, and what they accepted stays accepted',
  async () => {
    await using site = await CallsSite.on('sqlite', undefined, released);
    await takeTurnsOnInvoices(site, current);
  },
  CASE_MS,
);

postgresTest(
  'OPS-5: totals, fingerprints, rejects, consumers and parked batches of the last release open: Postgres',
  async ({ endpoint }) => handOverFeatures(upgrade, await onPostgres(endpoint)),
  CASE_MS,
);
