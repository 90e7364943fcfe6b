/** What only the last release has or may do: its newer data, running beside this build, and a rollback. */
import { createUnpackedLog } from '@tidemark/op-store/sqlite/testing';
import { LAST_RELEASE } from '@tidemark/tools-services';
import { pooledTests } from '@tidemark/tools-services/testing';
import { postSameIds } from '../postgres/same-ids.ts';
import { hasSqliteLog, type Installation, logFileOf } from '../testing/lifetime-drill.ts';
import { buildRelease, current } from '../testing/release.ts';
import { buildServices } from '../testing/service-process.ts';
import { NO_LIFETIME, clientPushes, commandWorksWith } from './every-release.ts';
import { handOverFeatures, restoreFeatures } from './features.ts';
import { type HandOver, handOverBackup, handOverCutLog, handOverStores } from './hand-over.ts';
import { CASE_MS, storeTests } from './on-stores.ts';
import { runSideBySide } from './side-by-side.ts';

const on = storeTests();
let released: string;
let upgrade: HandOver;
let goingBack: HandOver;

beforeAll(async () => {
  [released] = await Promise.all([buildRelease(LAST_RELEASE), buildServices()]);
  upgrade = { from: released, to: current };
  goingBack = { from: current, to: released };
}, CASE_MS);

pooledTests()(
  'ING-2, DDP-2: replicas of ingest of both builds get the same ids at once through a pooler, and store each once',
  (pooler) => postSameIds(`${pooler}?sslmode=disable`, released),
  CASE_MS,
);

test('the command works with the services of the last release', () => commandWorksWith(current, released), CASE_MS);

test('RLY-24: this client pushes to a relay of the last release', () => clientPushes(current, released), CASE_MS);

const FEATURES = 'totals, fingerprints, rejects, consumers and parked batches';

on.dynamodb(`OPS-5: ${FEATURES} of the last release open`, (installation) => handOverFeatures(upgrade, installation));

for (const store of [on.sqlite, on.postgres, on.dynamodb])
  store('LIF-12: a backup of the last release has its totals, rejects, consumers and parked batches', (installation) =>
    restoreFeatures(upgrade, installation),
  );

for (const store of Object.values(on))
  store('the last release and this build share their stores through a cut and an erasure', ({ env }) =>
    runSideBySide(released, env),
  );

/** Only a log that an earlier release has created can go back. */
const upgraded = (work: (installation: Installation) => Promise<void>) => async (installation: Installation) => {
  if (hasSqliteLog(installation.env)) await createUnpackedLog(logFileOf(installation.env));
  await work(installation);
};

describe('after going back, the last release opens', () => {
  on.sqlite(
    'a log that this build has cut',
    upgraded(({ env }) => handOverCutLog(goingBack, env)),
  );
  for (const store of [on.sqlite, on.postgres, on.dynamodb])
    store(
      FEATURES,
      upgraded((installation) => handOverFeatures(goingBack, installation)),
    );
  for (const store of [on.postgres, on.dynamodb, on.nats])
    store(
      'the stores of this build',
      upgraded(({ env }) => handOverStores(goingBack, { ...env, ...NO_LIFETIME })),
    );
  test('a backup of this build', () => handOverBackup(goingBack), CASE_MS);
});
