/**
 * The last release, built from its commit, writes data that this build opens. The release check has more cases.
 */
import { LAST_RELEASE } from '@tidemark/tools-services';
import { serverTests } from '@tidemark/tools-services/testing';
import { CallsSite } from '../partitions/job.ts';
import { postSameIds } from '../postgres/same-ids.ts';
import { eagerRetention, onPostgres, onSqlite } from '../testing/lifetime-drill.ts';
import { newDatabase } from '../testing/lifetime-places.ts';
import { buildRelease, current } from '../testing/release.ts';
import { buildServices } from '../testing/service-process.ts';
import { BilledTable } from './billing.ts';
import { NO_LIFETIME } from './every-release.ts';
import { handOverFeatures } from './features.ts';
import { type HandOver, handOverBackup, handOverCutLog, handOverStores } from './hand-over.ts';
import { handOverWriterState } from './writer-state.ts';

const CASE_MS = 300_000;
const postgresTest = serverTests('postgres');
let released: string;
let upgrade: HandOver;

beforeAll(async () => {
  [released] = await Promise.all([buildRelease(LAST_RELEASE), buildServices()]);
  upgrade = { from: released, to: current };
}, CASE_MS);

test(
  'OPS-5: a cut SQLite log of the last release opens with its archive and an erased stream, and subscribers go on',
  () => handOverCutLog(upgrade, eagerRetention()),
  CASE_MS,
);

test(
  'LIF-12: a backup of the last release is restored, with its queued events',
  () => handOverBackup(upgrade),
  CASE_MS,
);

postgresTest(
  'a whole Postgres of the last release opens with log, queued events, ids and views, and subscribers go on',
  async ({ endpoint }) => handOverStores(upgrade, { ...(await onPostgres(endpoint)).env, ...NO_LIFETIME }),
  CASE_MS,
);

postgresTest(
  'ING-2, DDP-2, DDP-9: two replicas of ingest and one of the last release get the same ids at once, and store each once',
  async ({ endpoint }) => postSameIds(await newDatabase(endpoint), released),
  CASE_MS,
);

test(
  'OPS-5: the packs, split table, totals and exported folder of the last release open and continue',
  async () => {
    await using site = await CallsSite.on('sqlite', undefined, released);
    const table = await BilledTable.fill(site);
    await table.handOverTo(current);
  },
  CASE_MS,
);

const FEATURES = 'OPS-5: totals, fingerprints, rejects, consumers and parked batches of the last release open';

test(`${FEATURES}: SQLite`, () => handOverFeatures(upgrade, onSqlite()), CASE_MS);

postgresTest(
  `${FEATURES}: Postgres`,
  async ({ endpoint }) => handOverFeatures(upgrade, await onPostgres(endpoint)),
  CASE_MS,
);

test(
  "this client pushes the ops that the last release's writer has left",
  () => handOverWriterState(released),
  CASE_MS,
);
