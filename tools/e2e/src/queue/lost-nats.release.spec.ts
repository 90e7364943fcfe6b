import { until } from '@tidemark/kernel/testing';
import { serverTests, snapshotOf } from '@tidemark/tools-services/testing';
import { connect } from 'nats';
import { buildServices } from '../testing/service-process.ts';
import { LOSS, QueueSite, expectNewEventsAfter, expectRepeatsAfter } from './queue-site.ts';

const natsTest = serverTests('nats');
const MS_MAX = 120_000;

beforeAll(buildServices, MS_MAX);

const untilWarned = (site: QueueSite) => until(async () => (await site.warnings()).length > 0);

natsTest(
  'BRK-10: after NATS has lost its volume, repeats are stored and doctor names the loss',
  async (nats) => {
    const loseVolume = await snapshotOf(nats.server, 'jetstream');
    await using site = new QueueSite({ NATS_URL: nats.endpoint });
    await expectRepeatsAfter(site, () => loseVolume().then(() => untilWarned(site)));
    await site.start('fold-worker');
    expect(await site.counted()).toBe(7);
    const { stdout } = await site.tidemark('doctor', '--json');
    expect(stdout).toMatch(LOSS);
    const connection = await connect({ servers: nats.endpoint });
    const isOld = connection.info!.version.localeCompare('2.15.1', 'en', { numeric: true }) < 0;
    await connection.close();
    expect(stdout.includes('upgrade it to 2.15.1')).toBe(isOld);
  },
  MS_MAX,
);

natsTest(
  'BRK-10: repeats are stored after a purge',
  async ({ endpoint }) => {
    await using site = new QueueSite({ NATS_URL: endpoint });
    await expectRepeatsAfter(site, () => site.natsApi('STREAM.PURGE.QUEUE').then(() => untilWarned(site)));
  },
  MS_MAX,
);

for (const action of ['DELETE', 'PURGE'])
  natsTest(
    `BRK-10: repeats are stored after a ${action} of the stream while no service ran`,
    async ({ endpoint }) => {
      await using site = new QueueSite({ NATS_URL: endpoint });
      await expectRepeatsAfter(site, async () => {
        await site.stop(['ingest']);
        await site.natsApi(`STREAM.${action}.QUEUE`);
        await site.start('ingest');
      });
    },
    MS_MAX,
  );

natsTest(
  'BRK-9: new events without an id are stored once after NATS has returned with an older disk',
  async (nats) => {
    await using site = new QueueSite({ NATS_URL: nats.endpoint });
    await expectNewEventsAfter(site, () => snapshotOf(nats.server, 'jetstream'));
    await untilWarned(site);
    expect(await site.warnings()).toEqual([expect.stringMatching(LOSS)]);
  },
  MS_MAX,
);
