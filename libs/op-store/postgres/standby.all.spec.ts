import { until } from '@tidemark/kernel/testing';
import { anOp, someOps } from '../testing/index.ts';
import { standbyTests } from '@tidemark/tools-services/testing';
import { Scratch } from '../testing/postgres/scratch.ts';

const standbyTest = standbyTests();

const UNAVAILABLE = { code: 'unavailable', outcome: 'not-done' };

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
    const look = await scratch.client(url);
    await look.query('SELECT pg_promote()');
    await opStore.ping();
    expect(await opStore.append('s', [anOp({ opId: 'after' })])).toEqual([{ kind: 'stored', seq: 2n }]);
    await scratch.closeAll();
  },
  60_000,
);
