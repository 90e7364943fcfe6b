import { until } from '@tidemark/kernel/testing';
import { anOp, someOps } from '../testing/index.ts';
import { promote, standbyTests } from '@tidemark/tools-services/testing';
import { Scratch } from '../testing/postgres/scratch.ts';
import { inspectPostgres } from './inspect.ts';

const standbyTest = standbyTests();

const UNAVAILABLE = { code: 'unavailable', outcome: 'not-done' };

standbyTest(
  'an inspection finds the sessions, standbys and slots that hold back vacuum, also without privileges',
  async (standby, primary) => {
    const scratch = await new Scratch(primary).make();
    const admin = await scratch.client();
    const holders = async (url = primary) => (await inspectPostgres({ url, warn() {} }, [])).vacuumHolders;
    const untilKinds = (kinds: string) => until(async () => (await holders()).map(({ kind }) => kind).join() === kinds);
    expect(await holders()).toEqual([]);

    const dump = await scratch.client();
    await dump.query(`SET application_name = 'pg_dump'`);
    await dump.query('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1');
    await admin.query('CREATE ROLE inspector LOGIN');
    const session = { kind: 'session', program: 'pg_dump', isOrigin: false };
    expect(await holders()).toMatchObject([{ ...session, seconds: expect.any(Number) }]);
    const hidden = await holders(primary.replace('postgres@', 'inspector@'));
    expect(hidden).toMatchObject([{ ...session, seconds: null }]);
    expect(hidden[0]?.transactions).toBeGreaterThan(0);
    await admin.query(`SELECT pg_terminate_backend(${hidden[0]?.id})`);
    await untilKinds('');

    const follower = await scratch.client(standby);
    await follower.query('ALTER SYSTEM SET hot_standby_feedback = on');
    await follower.query('SELECT pg_reload_conf()');
    await untilKinds('standby');
    await admin.query(`SELECT pg_create_physical_replication_slot('spare')`);
    await follower.query(`ALTER SYSTEM SET primary_slot_name = 'spare'`);
    await follower.query('SELECT pg_reload_conf()');
    await untilKinds('slot');
    expect(await holders()).toMatchObject([{ id: `'spare'`, seconds: null }]);
    await scratch.closeAll();
  },
);

// This test is the last, because it promotes the standby.
standbyTest(
  'OPS-1: a relay whose address leads to a standby serves reads and is not ready, and writes once there is a primary',
  async (standby, primary) => {
    const scratch = await new Scratch(primary).make();
    const { opStore: before } = await scratch.open();
    await before.append('s', someOps(1));
    const url = scratch.through(standby);
    await until(async () => (await scratch.open({ url }).catch(() => null)) !== null);
    const [{ opStore }, { opStore: reader }] = [
      await scratch.open({ url }),
      await scratch.open({ url, readsOnly: true }),
    ];
    await until(async () => (await opStore.head('s')) !== 0n);
    await Promise.all(Array.from({ length: 8 }, () => opStore.head('s')));
    await expect(opStore.ping()).rejects.toMatchObject(UNAVAILABLE);
    await expect(opStore.append('s', someOps(2))).rejects.toMatchObject(UNAVAILABLE);
    await reader.ping();
    await promote(url);
    await opStore.ping();
    expect(await opStore.append('s', [anOp({ opId: 'after' })])).toEqual([{ kind: 'stored', seq: 2n }]);
    await scratch.closeAll();
  },
);
