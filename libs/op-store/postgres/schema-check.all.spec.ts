import { TcpProxy } from '@tidemark/tools-services';
import { promote, standbyTests } from '@tidemark/tools-services/testing';
import { until } from '@tidemark/kernel/testing';
import type { OpStore } from '../port.ts';
import { anOp, someOps } from '../testing/index.ts';
import { Scratch } from '../testing/postgres/scratch.ts';

const standbyTest = standbyTests();

const refusal = (cause: string) => ({
  code: 'misconfigured',
  outcome: 'not-done',
  message: expect.stringContaining(cause),
});

async function openLog(endpoint: string) {
  const scratch = await new Scratch(endpoint).make();
  const stores = await scratch.open();
  await stores.lifetime.enable();
  return { ...stores, scratch, admin: await scratch.client(), [Symbol.asyncDispose]: () => scratch.closeAll() };
}

const EVENTS = ['e1', 'e2'].map((opId) => anOp({ opId, domain: 'event' }));
const APPENDS: ((log: OpStore) => Promise<unknown>)[] = [
  (log) => log.append('one', someOps(1)),
  (log) => log.append('many', someOps(3)),
  (log) => log.append('events', EVENTS),
  (log) => log.appendIf('conditional', someOps(1), 0n),
];

for (const [damage, cause] of [
  ['DROP TRIGGER check_lifetime ON stream_ops', 'check_lifetime'],
  ['DROP TRIGGER note_changed_streams ON stream_ops', 'note_changed_streams'],
  ['ALTER TABLE stream_ops DISABLE TRIGGER check_lifetime', 'check_lifetime'],
  ['ALTER TABLE stream_ops DISABLE TRIGGER note_changed_streams', 'note_changed_streams'],
  ['ALTER TABLE stream_ops ENABLE REPLICA TRIGGER check_lifetime', 'check_lifetime'],
  ['DROP INDEX stream_ops_key; CREATE UNIQUE INDEX ON stream_ops (stream_id, op_id)', '(stream_id, seq)'],
  ['DROP INDEX stream_ops_op_id; CREATE INDEX ON stream_ops (stream_id, op_id)', '(stream_id, op_id)'],
] as const) {
  standbyTest(`a log can only be read after ${damage}`, async (_standby, primary) => {
    await using log = await openLog(primary);
    await log.admin.query(damage);
    await expect(log.scratch.open()).rejects.toMatchObject(refusal(cause));
    await expect(log.lifetime.beginTimeline()).rejects.toMatchObject(refusal(cause));
    for (const append of APPENDS) await expect(append(log.opStore)).rejects.toMatchObject(refusal(cause));
    await expect(log.opStore.ping()).rejects.toMatchObject(refusal(cause));
    await (await log.scratch.open({ readsOnly: true })).opStore.ping();
  });
}

standbyTest('a log is refused in sessions whose triggers do not fire', async (_standby, primary) => {
  await using log = await openLog(primary);
  const url = `${log.scratch.url}+-c+session_replication_role%3Dreplica`;
  await expect(log.scratch.open({ url })).rejects.toMatchObject(refusal('check_lifetime'));
});

standbyTest('a log opens during and after REINDEX CONCURRENTLY', async (_standby, primary) => {
  await using log = await openLog(primary);
  const reader = await log.scratch.client();
  await reader.query('BEGIN; SELECT FROM stream_ops');
  const reindexing = log.admin.query('REINDEX TABLE CONCURRENTLY stream_ops');
  await until(async () => (await reader.query('SELECT FROM pg_index WHERE NOT indisvalid')).rows.length > 0);
  await log.scratch.open();
  await reader.query('COMMIT');
  await reindexing;
  await log.scratch.open();
});

// This test is the last, because it promotes the standby.
standbyTest(
  'LIF-12: not even the first append after a switch reaches a log without triggers',
  async (standby, primary) => {
    await using log = await openLog(primary);
    const address = await TcpProxy.before(log.scratch.url);
    using _closing = { [Symbol.dispose]: () => address.close() };
    const relays = await Promise.all(
      APPENDS.map(async (append) => ({ append, ...(await log.scratch.open({ url: address.url })) })),
    );
    const copy = await log.scratch.client(log.scratch.through(standby));
    await until(async () => (await copy.query(`SELECT WHERE to_regclass('log_lifetime') IS NOT NULL`)).rowCount === 1);
    await promote(standby);
    await copy.query('ALTER TABLE stream_ops DISABLE TRIGGER USER');
    address.leadTo(standby);
    for (const { append, opStore } of relays) {
      await until(async () => (await opStore.head('one').catch(() => null)) !== null);
      await expect(append(opStore)).rejects.toMatchObject(refusal('check_lifetime'));
    }
    expect((await copy.query('SELECT FROM stream_ops')).rowCount).toBe(0);

    await copy.query('ALTER TABLE stream_ops ENABLE TRIGGER USER');
    log.scratch.time.advance(1000);
    for (const { append, opStore } of relays) await append(opStore);
    expect((await copy.query('SELECT FROM stream_ops, log_lifetime WHERE seq > base AND base > 0')).rowCount).toBe(7);
  },
);
