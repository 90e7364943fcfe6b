import { mapError } from '@tidemark/driver/postgres';
import { Proxy } from '@tidemark/driver/postgres/testing';
import type { Fault } from '@tidemark/kernel';
import { until } from '@tidemark/kernel/testing';
import { anOp, readAll, someOps } from '../testing/index.ts';
import { serverTests } from '@tidemark/tools-services/testing';
import { WRITER } from './index.ts';
import { postgresPrefixRegistry } from './replicas.ts';
import { Scratch } from '../testing/postgres/scratch.ts';

const postgresTest = serverTests('postgres');

const UNAVAILABLE = { code: 'unavailable', outcome: 'not-done' };
const UNKNOWN = { code: 'unknown_outcome', outcome: 'unknown' };

describe('a connection that breaks', () => {
  postgresTest(
    'OPS-6: an append whose session is ended while it waits is not done; the next one gets a new session',
    async ({ endpoint }) => {
      const scratch = await new Scratch(endpoint).make();
      const { opStore } = await scratch.open();
      const holder = await scratch.client();
      await holder.query('BEGIN');
      await holder.query(`SELECT pg_advisory_xact_lock(1, hashtext('s'))`);
      const appended = expect(opStore.append('s', someOps(1))).rejects.toMatchObject(UNAVAILABLE);
      const end = `SELECT pg_terminate_backend(pid) FROM pg_locks WHERE locktype = 'advisory' AND NOT granted`;
      await until(async () => (await holder.query(end)).rowCount !== 0);
      await appended;
      await holder.query('COMMIT');
      expect(await opStore.append('s', someOps(1))).toEqual([{ kind: 'stored', seq: 1n }]);
      await scratch.remove();
    },
  );

  postgresTest('OPS-6: an append whose answer is lost may be stored, and a repeat finds it', async ({ endpoint }) => {
    const scratch = await new Scratch(endpoint).make();
    await scratch.open();
    const proxy = await Proxy.before(scratch.url);
    const { opStore } = await scratch.open({ url: proxy.url, poolMax: 1 });
    await (await scratch.open()).opStore.append('s', someOps(1));
    // Leaves one connection behind, which the append then uses.
    await opStore.head('s');
    proxy.isDeaf = true;
    const { opStore: direct } = await scratch.open();
    const appended = expect(opStore.append('s', someOps(2))).rejects.toMatchObject(UNKNOWN);
    await until(async () => (await direct.head('s')) === 2n);
    proxy.drop();
    await appended;
    expect(await direct.append('s', someOps(2))).toEqual([
      { kind: 'existing', seq: 1n },
      { kind: 'existing', seq: 2n },
    ]);
    await scratch.remove();
    await proxy.close();
  });

  postgresTest(
    'OPS-6: a COMMIT that is cancelled may be stored, and leaves no session behind',
    async ({ endpoint }) => {
      const scratch = await new Scratch(endpoint).make();
      const { opStore } = await scratch.open({ poolMax: 1 });
      const holder = await scratch.client();
      await holder.query(`
      CREATE FUNCTION linger() RETURNS trigger LANGUAGE plpgsql AS $$
        BEGIN PERFORM pg_advisory_xact_lock(9, 9); RETURN NULL; END $$;
      CREATE CONSTRAINT TRIGGER linger AFTER INSERT ON stream_ops DEFERRABLE INITIALLY DEFERRED
        FOR EACH ROW EXECUTE FUNCTION linger()`);
      await holder.query('BEGIN; SELECT pg_advisory_xact_lock(9, 9)');
      const appended = expect(opStore.append('s', someOps(1))).rejects.toMatchObject({ code: 'unknown_outcome' });
      const cancel = `SELECT pg_cancel_backend(pid) FROM pg_locks WHERE locktype = 'advisory' AND classid = 9 AND NOT granted`;
      await until(async () => (await holder.query(cancel)).rowCount !== 0);
      await appended;
      await holder.query('COMMIT');
      expect(await opStore.append('s', someOps(1))).toEqual([{ kind: 'stored', seq: 1n }]);
      await scratch.remove();
    },
  );

  postgresTest(
    'a writer that stops in the middle of sending loses its lock after a while, and others append without a gap',
    async ({ endpoint }) => {
      const scratch = await new Scratch(endpoint).make();
      const { opStore: other } = await scratch.open();
      const sizes = [10, 1_000_000];
      for (const [at, size] of sizes.entries()) {
        const proxy = await Proxy.before(scratch.url);
        const { opStore: stopped } = await scratch.open({ url: proxy.url, poolMax: 1, lockTimeoutMs: 500 });
        await stopped.head('s');
        // BEGIN, the op and the lock arrive, and nothing that comes after.
        proxy.heldFrom = size < 1000 ? 'INSERT INTO stream_ops' : 'WITH given';
        const op = anOp({ opId: `stopped-${at}`, value: 'v'.repeat(size) });
        const locked = proxy.hears('pg_advisory_xact_lock');
        const lost = expect(stopped.append('s', [op])).rejects.toMatchObject({
          code: expect.stringMatching(/unavailable|unknown_outcome/),
        });
        await locked;
        const seq = BigInt(2 * at + 1);
        expect(await other.append('s', [anOp({ opId: `other-${at}` })])).toEqual([{ kind: 'stored', seq }]);
        proxy.drop();
        await lost;
        expect(await other.append('s', [op])).toEqual([{ kind: 'stored', seq: seq + 1n }]);
        await proxy.close();
      }
      await scratch.remove();
    },
  );

  postgresTest('a writer that stops in the middle of a large op blocks no other', async ({ endpoint }) => {
    const scratch = await new Scratch(endpoint).make();
    const { opStore: other } = await scratch.open();
    const proxy = await Proxy.before(scratch.url);
    const { opStore: stopped } = await scratch.open({ url: proxy.url, poolMax: 1 });
    await stopped.head('s');
    proxy.heldFrom = 'from here on';
    const op = anOp({ opId: 'large', value: `${'v'.repeat(400_000)} from here on ${'v'.repeat(400_000)}` });
    const lost = expect(stopped.append('s', [op])).rejects.toMatchObject({ outcome: 'unknown' });
    await proxy.holds();
    const look = await scratch.client();
    for (let i = 0; i < 100; i++) await look.query(`SELECT 1`);
    expect((await look.query(`SELECT 1 FROM pg_locks WHERE locktype = 'advisory' AND granted`)).rowCount).toBe(0);
    expect(await other.append('s', someOps(1))).toEqual([{ kind: 'stored', seq: 1n }]);
    proxy.drop();
    await lost;
    await scratch.remove();
    await proxy.close();
  });

  postgresTest(
    'RLY-6, OPS-2: after kill -9 of the server everything answered is there, and the same pool works',
    async (postgres) => {
      const scratch = await new Scratch(postgres.endpoint).make();
      const { opStore } = await scratch.open();
      await Promise.all(Array.from({ length: 4 }, (_, i) => opStore.append(`s${i}`, someOps(5))));
      const held = opStore.append('s0', someOps(2000, 'late')).then(
        () => 'done',
        (fault: Fault) => fault.outcome,
      );
      await postgres.server.crash();
      const outcome = await held;
      // A write on a connection of which the pool does not know yet that it is dead would be unknown; as many reads as
      // there may be find them.
      const pings = Array.from({ length: 16 }, () => opStore.ping());
      for (const ping of pings) await expect(ping).rejects.toMatchObject(UNAVAILABLE);
      await expect(opStore.append('s1', [anOp({ opId: 'down' })])).rejects.toMatchObject(UNAVAILABLE);
      await expect(scratch.open()).rejects.toMatchObject(UNAVAILABLE);
      await postgres.server.restart();
      for (let i = 1; i < 4; i++) expect(await readAll(opStore, `s${i}`, 10)).toHaveLength(5);
      expect(await opStore.append('s1', [anOp({ opId: 'up' })])).toEqual([{ kind: 'stored', seq: 6n }]);
      const stored = (await opStore.head('s0')) - 5n;
      expect({ outcome, stored }).toEqual({ outcome, stored: { 'not-done': 0n, done: 2000n }[outcome] ?? stored });
      const late = await opStore.append('s0', someOps(2000, 'late'));
      expect(late.map(({ seq }) => seq)).toEqual(Array.from({ length: 2000 }, (_, i) => BigInt(i + 6)));
      await scratch.remove();
    },
  );

  postgresTest(
    'RLY-15: a replica whose candidates are all taken is refused as unavailable, and claims nothing',
    async ({ endpoint }) => {
      const scratch = await new Scratch(endpoint).make();
      const registry = postgresPrefixRegistry(await scratch.connection(), 2);
      for (const prefix of ['aaaa', 'd7rm', 'w299']) await registry.register('s', prefix, `owner of ${prefix}`);
      await expect(registry.register('s', 'aaaa', 'uuid-B')).rejects.toMatchObject({ code: 'unavailable' });
      expect(await registry.register('s', 'free', 'uuid-B')).toEqual({ outcome: 'registered' });
      await scratch.remove();
    },
  );
});

test('SEC-2: a fault about a value does not name the database, since its text is sent to clients', () => {
  const said = Object.assign(new Error('raw'), { code: '54000', severity: 'ERROR' });
  expect(mapError(said, 'Postgres db.internal:5432/ops', WRITER).message).toBe(
    'Postgres cannot store a value of this size',
  );
});
