/** A forgotten service of the first release cannot damage erasures or views, and its Postgres roles still work. */
import { randomBytes } from 'node:crypto';
import path from 'node:path';
import type { Broker } from '@tidemark/broker';
import { connectEmbeddedBroker } from '@tidemark/broker/embedded';
import { connectJetStreamBroker } from '@tidemark/broker/jetstream';
import { until } from '@tidemark/kernel/testing';
import { systemClock, systemRandom, systemSleeper } from '@tidemark/service-kit';
import { FIRST_RELEASE } from '@tidemark/tools-services';
import { serverTests } from '@tidemark/tools-services/testing';
import { closedAfterTest, newFolder } from '../testing/lifetime-places.ts';
import { pushOf } from '../testing/monitored-services.ts';
import { query } from '../testing/postgres-address.ts';
import { buildRelease, current } from '../testing/release.ts';
import { buildServices } from '../testing/service-process.ts';
import { start } from './start-build.ts';
import { onPostgres } from './own-database.ts';

const CASE_MS = 180_000;
const world = { clock: systemClock, sleeper: systemSleeper, random: systemRandom, log: { info() {}, warn() {} } };
let released: string;
const natsTest = serverTests('nats');
const postgresTest = serverTests('postgres');

beforeAll(async () => {
  released = await buildRelease(FIRST_RELEASE);
  await buildServices();
}, CASE_MS);

describe('RLY-19: the stream of a table is not erased while the first release drains its queue', () => {
  async function eraseBeside(settings: NodeJS.ProcessEnv, broker: Broker): Promise<void> {
    await closedAfterTest(broker).openQueue('0', 10_000_000n);
    const old = await start(released, 'relay', settings);
    await until(async () => (await broker.leaseTerm('intake/0')) > 0n);
    const relay = await start(current, 'relay', settings);
    const erase = async (stream: string) => {
      await relay.ask(`/streams/${stream}/ops`, pushOf('a'));
      return [await relay.ask(`/v1/streams/${stream}`, { method: 'DELETE' }), await relay.idsIn(stream)];
    };
    const erased = [expect.stringContaining('"erased":1'), []];
    expect([await erase('0.events'), await erase('s')]).toEqual([
      [expect.stringContaining('upgrade all relays'), ['a']],
      erased,
    ]);
    await old.service.stop();
    expect(await erase('0.events')).toEqual(erased);
  }

  test(
    'embedded',
    async () => {
      const TIDEMARK_DATA = newFolder();
      await eraseBeside(
        { TIDEMARK_DATA },
        await connectEmbeddedBroker({ ...world, folder: path.join(TIDEMARK_DATA, 'queue') }),
      );
    },
    CASE_MS,
  );
  natsTest(
    'on NATS',
    async ({ endpoint: servers }) => {
      const prefix = `t${randomBytes(6).toString('hex')}`;
      const settings = {
        TIDEMARK_DATA: newFolder(),
        TIDEMARK_BROKER: 'nats',
        NATS_URL: servers,
        TIDEMARK_NATS_PREFIX: prefix,
      };
      await eraseBeside(settings, await connectJetStreamBroker({ ...world, servers, prefix }));
    },
    CASE_MS,
  );
});

postgresTest(
  'LIF-12, LIF-22: roles that were enough for the first release go on, before and after the owner adds timelines',
  async ({ endpoint }) => {
    const stores = await onPostgres(endpoint);
    await (await start(released, 'relay', stores)).service.stop();
    const roleWith = async (rights: string) => {
      const username = `role_${randomBytes(6).toString('hex')}`;
      await query(
        stores.DATABASE_URL!,
        `CREATE ROLE ${username} LOGIN PASSWORD 'secret'`,
        `GRANT ${rights} ON ALL TABLES IN SCHEMA public TO ${username}`,
      );
      return {
        ...stores,
        DATABASE_URL: Object.assign(new URL(stores.DATABASE_URL!), { username, password: 'secret' }).href,
      };
    };
    const [writer, reader] = [await roleWith('SELECT, INSERT, UPDATE, DELETE'), await roleWith('SELECT')];
    const relay = await start(current, 'relay', writer);
    await relay.service.logs(({ message }) => String(message).includes('start a relay once as the owner'));
    await relay.ask('/streams/s/ops', pushOf('a'));
    await (await start(current, 'relay', stores)).service.stop();
    await query(stores.DATABASE_URL!, `UPDATE log_lifetime SET store_id = 'before a failover'`);
    const seq = (await fetch(`${relay.url}/streams/s/ops`, pushOf('b'))).headers.get('tidemark-seq');
    expect(Number(seq)).toBeGreaterThan(1e15);
    const fold = await start(current, 'fold-worker', { ...reader, FOLD_VIEWS: 'sqlite' });
    expect(await fold.ask(`/v1/streams/s/watermark?min_seq=${seq}&wait=50`)).toContain(`"folded_through":${seq}`);
  },
  CASE_MS,
);

postgresTest(
  'LIF-22: the first release cannot append to a restored log',
  async ({ endpoint }) => {
    const stores = await onPostgres(endpoint);
    await (await start(current, 'relay', stores)).service.stop();
    await query(stores.DATABASE_URL!, `UPDATE log_lifetime SET store_id = 'before a failover'`);
    const old = await start(released, 'relay', stores);
    expect((await fetch(`${old.url}/streams/s/ops`, pushOf('a'))).status).toBeGreaterThanOrEqual(500);
    expect(await old.idsIn('s')).toEqual([]);
  },
  CASE_MS,
);

postgresTest(
  'FLD-7: a fold-worker of the first release writes nothing once its views are rebuilt',
  async ({ endpoint }) => {
    const stores = await onPostgres(endpoint);
    const relay = await start(current, 'relay', stores);
    const markAfter = async (seq: number, worker: typeof relay) => {
      await relay.ask('/streams/s/ops', pushOf(`e${seq}`));
      return JSON.parse(await worker.ask(`/v1/streams/s/watermark?min_seq=${seq}&wait=50`)) as { epoch: number };
    };
    const old = await start(released, 'fold-worker', stores);
    await markAfter(1, old);
    expect(await markAfter(2, old)).toMatchObject({ epoch: 1, folded_through: 2 });
    const { service } = await start(current, 'fold-worker', stores);
    await service.logs(({ message }) => String(message).startsWith('rebuild complete'));
    await service.stop();
    await relay.ask('/streams/s/ops', pushOf('e3'));
    await old.service.logs(({ message }) => String(message).includes('the stream is not folded here'));
    expect(JSON.parse(await old.ask('/v1/streams/s/watermark'))).toMatchObject({ epoch: 2, folded_through: 2 });
  },
  CASE_MS,
);
