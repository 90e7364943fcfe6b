import type { Statement } from '@tidemark/driver/postgres';
import { rowsScanned } from '@tidemark/driver/postgres/testing';
import { Fault } from '@tidemark/kernel';
import { SeededRandom, until } from '@tidemark/kernel/testing';
import { NO_LIFETIME } from '../lifetime.ts';
import { anOp, MemoryOpStore, readAll, someOps } from '../testing/index.ts';
import { type PresentService, serverTests } from '@tidemark/tools-services/testing';
import type pg from 'pg';
import { storeOneStatement, storeStatement } from './append.ts';
import { CHANGED } from './changes.ts';
import { ABOVE, read } from './read.ts';
import { plans, Scratch } from '../testing/postgres/scratch.ts';
import { HEAD } from './streams.ts';

const postgresTest = serverTests('postgres');

function scratchTest(title: string, run: (scratch: Scratch, service: PresentService) => Promise<void>): void {
  postgresTest(title, async (service) => {
    const scratch = await new Scratch(service.endpoint).make();
    try {
      await run(scratch, service);
    } finally {
      await scratch.remove();
    }
  });
}

/** The pages of all tables and indexes of the log that the statement reads, also in its triggers. */
async function pagesRead(client: pg.Client, { text, values }: Statement): Promise<number> {
  const fetched = async (): Promise<number> => {
    const { rows } = await client.query(`
      SELECT sum(pg_stat_get_xact_blocks_fetched(oid)) FROM pg_class WHERE relnamespace = current_schema()::regnamespace`);
    return Number(rows[0].sum);
  };
  await client.query('BEGIN');
  const before = await fetched();
  await client.query(text, [...values]);
  const after = await fetched();
  await client.query('COMMIT');
  return after - before;
}

/** One op for each stream of the query, at the seq that it gives. */
const insertOps = (streamsAndSeqs: string): string => `
  INSERT INTO stream_ops (stream_id, seq, envelope_version, op_id, lamport, site, target_kind, target_id, field, op_type, author, wall_clock)
  SELECT stream, seq, 1, 'o' || seq, 7, 42, 'item', 'i', 'title', 'set', 'bob', '' FROM (${streamsAndSeqs}) given (stream, seq)`;

/** What earlier releases have made. */
const EARLIER_CHANGES = `
  ALTER TABLE stream_changes DROP CONSTRAINT stream_changes_pkey, ADD PRIMARY KEY (stream_id);
  CREATE OR REPLACE FUNCTION note_changed_streams() RETURNS trigger LANGUAGE plpgsql AS $$
  BEGIN
    INSERT INTO stream_changes SELECT DISTINCT stream_id, pg_current_xact_id() FROM appended
    ON CONFLICT (stream_id) DO UPDATE SET changed_in = excluded.changed_in;
    RETURN NULL;
  END $$`;

const LOCK = 'SELECT pg_advisory_xact_lock($1, hashtext($2))';

/** Appends like the relay of another program: under the lock, one op at a time. */
async function foreignAppend(client: pg.Client, stream: string, opId: string): Promise<void> {
  await client.query(LOCK, [1, stream]);
  await client.query(
    `INSERT INTO stream_ops (stream_id, seq, envelope_version, op_id, lamport, site, target_kind, target_id, field, op_type, author, wall_clock)
     SELECT $1, coalesce(max(seq), 0) + 1, 1, $2, 7, 42, 'item', 'i', 'title', 'set', 'bob', '' FROM stream_ops WHERE stream_id = $1`,
    [stream, opId],
  );
}

/** Resolves once as many backends wait for an advisory lock in this server. */
async function untilWaiting(client: pg.Client, many: number): Promise<void> {
  const waiting = `SELECT count(*)::integer AS n FROM pg_locks WHERE locktype = 'advisory' AND NOT granted`;
  await until(async () => (await client.query(waiting)).rows[0].n >= many);
}

describe('the op store in Postgres', () => {
  scratchTest('RLY-3: an append waits for an earlier one, and a reader misses nothing', async (scratch) => {
    const { opStore } = await scratch.open();
    const [slow, look] = [await scratch.client(), await scratch.client()];
    await opStore.append('s', someOps(1));
    await slow.query('BEGIN');
    await foreignAppend(slow, 's', 'slow');
    const fast = opStore.append('s', [anOp({ opId: 'fast' })]);
    await untilWaiting(look, 1);
    expect((await opStore.read('s', 1n, 10)).ops).toEqual([]);
    await slow.query('COMMIT');
    expect(await fast).toEqual([{ kind: 'stored', seq: 3n }]);
    const page = await opStore.read('s', 1n, 10);
    expect(page.ops.map(({ op }) => op.opId)).toEqual(['slow', 'fast']);
  });

  scratchTest(
    'RLY-18: the lock is the one of the protocol: class 1 for ops, 2 for prefixes, of one stream',
    async (scratch) => {
      const { opStore, prefixRegistry } = await scratch.open();
      const [holder, look] = [await scratch.client(), await scratch.client()];
      await holder.query('BEGIN');
      await holder.query(LOCK, [1, 's']);
      expect(await prefixRegistry.register('s', 'aaaa', 'uuid-A')).toEqual({ outcome: 'registered' });
      expect(await opStore.append('other', someOps(1))).toHaveLength(1);
      const appended = opStore.append('s', someOps(1));
      await untilWaiting(look, 1);
      await holder.query('COMMIT; BEGIN');
      await appended;
      await holder.query(LOCK, [2, 's']);
      expect(await opStore.append('s', someOps(2))).toHaveLength(2);
      const registered = prefixRegistry.register('s', 'bbbb', 'uuid-B');
      await untilWaiting(look, 1);
      await holder.query('COMMIT');
      expect(await registered).toEqual({ outcome: 'registered' });
    },
  );

  scratchTest('RLY-18: a lock ends with its transaction, so it cannot outlive a process', async (scratch) => {
    const { opStore, prefixRegistry } = await scratch.open();
    await opStore.append('s', someOps(1));
    await prefixRegistry.register('s', 'aaaa', 'uuid-A');
    const look = await scratch.client();
    expect((await look.query(`SELECT 1 FROM pg_locks WHERE locktype = 'advisory'`)).rows).toEqual([]);
  });

  scratchTest('OPS-6: an append that waits too long for the lock of its stream is not done', async (scratch) => {
    const { opStore } = await scratch.open({ lockTimeoutMs: 1000 });
    const holder = await scratch.client();
    await holder.query('BEGIN');
    await holder.query(LOCK, [1, 's']);
    await expect(opStore.append('s', someOps(1))).rejects.toMatchObject({ code: 'unavailable', outcome: 'not-done' });
    await holder.query('COMMIT');
    expect(await opStore.append('s', someOps(1))).toEqual([{ kind: 'stored', seq: 1n }]);
  });

  scratchTest('FLD-1: changes of a stream are reported once while another transaction stays open', async (scratch) => {
    const { opStore } = await scratch.open();
    const idle = await scratch.client();
    await idle.query('BEGIN');
    await idle.query('SELECT pg_current_xact_id()');
    const start = await opStore.position();
    await opStore.append('a', someOps(1));
    const first = await opStore.changes(start, 10);
    expect(first.changed).toEqual([{ stream: 'a', head: 1n }]);
    await opStore.append('b', someOps(1));
    expect((await opStore.changes(first.position, 10)).changed).toEqual([{ stream: 'b', head: 1n }]);
    const full = await opStore.changes(start, 1);
    const rest = await opStore.changes(full.position, 10);
    expect([first, full, rest].map(({ isLast }) => isLast === true)).toEqual([true, false, false]);
  });

  scratchTest('FLD-1: an append that began before a position and commits after it is reported', async (scratch) => {
    const { opStore } = await scratch.open();
    const slow = await scratch.client();
    await slow.query('BEGIN');
    await foreignAppend(slow, 'slow', 'o1');
    await opStore.append('fast', someOps(1));
    const position = await opStore.position();
    expect((await opStore.changes(position, 10)).changed).toEqual([]);
    await slow.query('COMMIT');
    expect((await opStore.changes(position, 10)).changed).toEqual([{ stream: 'slow', head: 1n }]);
  });

  scratchTest(
    'FLD-1: a dump restored into a server with fewer transactions does not report a stream forever',
    async (scratch) => {
      const { opStore } = await scratch.open();
      await opStore.append('s', someOps(1));
      const position = await opStore.position();
      await (await scratch.client()).query(`UPDATE stream_changes SET changed_in = '9000000000000000000'`);
      expect(await opStore.changes(position, 10)).toEqual({ changed: [], position });
      expect(await opStore.streams(null, 10)).toEqual([{ stream: 's', head: 1n }]);
      await opStore.append('s', someOps(2));
      expect((await opStore.changes(position, 10)).changed).toEqual([{ stream: 's', head: 2n }]);
    },
  );

  scratchTest(
    'FLD-1: after a switch to a server with fewer transactions changes are reported from any position',
    async (scratch) => {
      const { opStore } = await scratch.open();
      for (const stream of ['a', 'b', 'c']) await opStore.append(stream, someOps(1));
      const high = '9000000000:9000000000:';
      for (let position of [high, `${high} ${high} 9000000001 b`]) {
        const found: string[] = [];
        for (let last = ''; position !== last;) {
          last = position;
          const page = await opStore.changes(position, 2);
          found.push(...page.changed.map(({ stream }) => stream));
          position = page.position;
        }
        expect(found).toEqual(['a', 'b', 'c']);
      }
    },
  );

  scratchTest('RLY-6: an append waits for the disk although the server does not by default', async (scratch) => {
    const { opStore } = await scratch.open({ url: withOption(scratch.url, 'synchronous_commit=off') });
    const look = await scratch.client();
    await look.query(`
      CREATE TABLE seen (setting text);
      CREATE FUNCTION see() RETURNS trigger LANGUAGE plpgsql AS $$
        BEGIN INSERT INTO seen SELECT current_setting('synchronous_commit'); RETURN NULL; END $$;
      CREATE TRIGGER see AFTER INSERT ON stream_ops FOR EACH STATEMENT EXECUTE FUNCTION see()`);
    await opStore.append('s', someOps(1));
    expect((await look.query('SELECT setting FROM seen')).rows).toEqual([{ setting: 'on' }]);
  });

  scratchTest(
    'RLY-4: an append sees what was committed while it waited, however the database isolates',
    async (scratch) => {
      const { opStore } = await scratch.open({
        url: withOption(scratch.url, 'default_transaction_isolation=serializable'),
      });
      const [holder, look] = [await scratch.client(), await scratch.client()];
      await holder.query('BEGIN');
      await foreignAppend(holder, 's', 'first');
      const appended = opStore.append('s', someOps(1));
      await untilWaiting(look, 1);
      await holder.query('COMMIT');
      expect(await appended).toEqual([{ kind: 'stored', seq: 2n }]);
    },
  );

  scratchTest('OPS-6: an append to a read-only database is not done', async (scratch) => {
    await scratch.open();
    const { opStore } = await scratch.open({ url: withOption(scratch.url, 'default_transaction_read_only=on') });
    await expect(opStore.append('s', someOps(1))).rejects.toMatchObject({ code: 'unavailable', outcome: 'not-done' });
    expect(await opStore.head('s')).toBe(0n);
  });

  scratchTest('RLY-4: an append that fails stores nothing of its call and burns no seq', async (scratch) => {
    const { opStore } = await scratch.open();
    await opStore.append('s', someOps(2));
    const look = await scratch.client();
    await look.query(`ALTER TABLE stream_ops ADD CONSTRAINT refuse CHECK (op_id <> 'bad')`);
    await expect(opStore.append('s', [anOp({ opId: 'good' }), anOp({ opId: 'bad' })])).rejects.toBeInstanceOf(Fault);
    expect(await opStore.append('s', [anOp({ opId: 'good' })])).toEqual([{ kind: 'stored', seq: 3n }]);
  });

  scratchTest('RLY-12: U+0000 is refused in every field, by name, and kept where it is escaped', async (scratch) => {
    const { opStore, prefixRegistry, presenceBoard } = await scratch.open();
    expect(opStore.refusal(anOp())).toBeNull();
    expect(opStore.refusal(anOp({ opId: 'x', value: 'a\0' }))).toMatchObject({
      code: 'invalid',
      message: expect.stringMatching(/"x".*value/),
    });
    expect(opStore.refusal(anOp({ opId: '\0' }))).toMatchObject({ code: 'invalid' });
    expect(opStore.refusal(anOp({ opId: 'é'.repeat(1001) }))).toMatchObject({ code: 'too_large' });
    expect(opStore.refusal(anOp({ opId: 'é'.repeat(1000) }))).toBeNull();
    const escaped = anOp({ extra: '{"sig":"\\u0000"}' });
    expect(opStore.refusal(escaped)).toBeNull();
    await opStore.append('s', [escaped]);
    expect((await opStore.read('s', 0n, 1)).ops).toEqual([{ seq: 1n, op: escaped }]);

    const invalid = { code: 'invalid', outcome: 'not-done' };
    await expect(opStore.append('s', [anOp({ opId: 'given anyway', author: '\0' })])).rejects.toMatchObject(invalid);
    const malformed = { code: 'malformed', outcome: 'not-done' };
    await expect(opStore.append('a\0', someOps(1))).rejects.toMatchObject(malformed);
    await expect(prefixRegistry.register('a\0', 'p', 'u')).rejects.toMatchObject(malformed);
    await expect(prefixRegistry.register('s', 'p', 'u\0')).rejects.toMatchObject(invalid);
    await expect(
      presenceBoard.announce('a\0', { machineId: 'm', name: 'n', intervalSecs: 1n }, 1n, 0n),
    ).rejects.toMatchObject(malformed);
  });

  scratchTest('RLY-1: a stream whose id holds U+0000 is empty', async (scratch) => {
    const { opStore, presenceBoard } = await scratch.open();
    await opStore.append('a', someOps(1));
    await opStore.append('b', someOps(1));
    expect(await opStore.read('a\0', 0n, 10)).toEqual({ ops: [], next: 0n });
    expect(await opStore.head('a\0')).toBe(0n);
    expect(await opStore.describe('a\0')).toEqual({ head: 0n, burned: 0n });
    expect(await opStore.erase('a\0')).toBe(0n);
    expect(await presenceBoard.machines('a\0', 0n, 1)).toEqual({ machines: [], truncated: false });
    expect((await opStore.streams('a\0b', 10)).map(({ stream }) => stream)).toEqual(['b']);
  });

  scratchTest(
    'RLY-12: a stream id over its bound is refused by name before anything is sent, and is empty',
    async (scratch) => {
      const { opStore, prefixRegistry, presenceBoard } = await scratch.open();
      const long = 'é'.repeat(326);
      const machine = { machineId: 'm', name: 'n', intervalSecs: 1n };
      const malformed = {
        code: 'malformed',
        outcome: 'not-done',
        message: expect.stringContaining('longer than 650 bytes'),
      };
      await expect(opStore.append(long, someOps(1))).rejects.toMatchObject(malformed);
      await expect(prefixRegistry.register(long, 'p', 'u')).rejects.toMatchObject(malformed);
      await expect(presenceBoard.announce(long, machine, 1n, 0n)).rejects.toMatchObject(malformed);
      expect(await opStore.read(long, 0n, 10)).toEqual({ ops: [], next: 0n });
      expect(await opStore.head(long)).toBe(0n);
      expect(await opStore.streams(null, 10)).toEqual([]);
    },
  );

  scratchTest('RLY-12: the longest stream id and the longest op id fit an index together', async (scratch) => {
    const { opStore, prefixRegistry } = await scratch.open();
    // Nothing that could be compressed.
    const text = Buffer.from(new SeededRandom(1).bytes(2000)).toString('base64');
    const [stream, op] = [text.slice(0, 650), anOp({ opId: text.slice(0, 2000) })];
    expect(opStore.refusal(op)).toBeNull();
    expect(await opStore.append(stream, [op])).toEqual([{ kind: 'stored', seq: 1n }]);
    expect(await opStore.append(stream, [op])).toEqual([{ kind: 'existing', seq: 1n }]);
    expect(await prefixRegistry.register(stream, 'aaaa', 'uuid-A')).toEqual({ outcome: 'registered' });
  });

  scratchTest('OPS-6: an append to a stream whose last seq is taken is not done', async (scratch) => {
    const { opStore } = await scratch.open();
    await scratch.plant('s', 2n ** 63n - 1n, anOp({ opId: 'last' }));
    await expect(opStore.append('s', someOps(1))).rejects.toMatchObject({ code: 'unavailable', outcome: 'not-done' });
    expect(await opStore.append('s', [anOp({ opId: 'last' })])).toEqual([{ kind: 'existing', seq: 2n ** 63n - 1n }]);
  });

  scratchTest('RLY-1: the server sends no op behind the end of a page of large ops', async (scratch) => {
    const { opStore } = await scratch.open();
    const ops = someOps(30).map((op) => ({ ...op, value: 'v'.repeat(200_000) }));
    await opStore.append('s', ops);
    const sent = await (await scratch.client()).query(ABOVE, ['s', 0, 10_000, 1_000_000]);
    expect(sent.rowCount).toBe(4);
    expect(await opStore.read('s', 0n, 10_000, 1_000_000)).toMatchObject({ next: 4n });
    expect((await readAll(opStore, 's', 10_000)).map(({ op }) => op.opId)).toEqual(ops.map(({ opId }) => opId));
  });

  scratchTest('RLY-3, RLY-4, RLY-5: calls are answered as the memory model answers them', async (scratch) => {
    const { opStore } = await scratch.open();
    const model = new MemoryOpStore();
    for (let i = 0; i < 60; i++) {
      const stream = ['a', 'é/\u{10000}', 'é/\uffee'][i % 3] as string;
      const ops = Array.from({ length: (i * 7) % 6 }, (_, k) =>
        anOp({ opId: String((i * 5 + k * 3) % 23), value: k % 2 === 0 ? null : 'é'.repeat((i * 131) % 900) }),
      );
      expect(await opStore.append(stream, ops)).toEqual(await model.append(stream, ops));
      const [after, limit, bytesMax] = [BigInt((i % 12) - 2), i % 9, (i * 401) % 5000];
      expect(await opStore.read(stream, after, limit, bytesMax)).toEqual(
        await model.read(stream, after, limit, bytesMax),
      );
      if (i % 17 === 16) expect(await opStore.erase(stream)).toBe(await model.erase(stream));
      expect(await opStore.describe(stream)).toEqual(await model.describe(stream));
      expect(await opStore.streams(i % 2 === 0 ? null : stream, 2)).toEqual(
        await model.streams(i % 2 === 0 ? null : stream, 2),
      );
    }
  });

  scratchTest(
    'an append and a look for changes cost the same beside an open snapshot, also in an earlier log',
    async (scratch) => {
      await scratch.open();
      const [client, dump] = [await scratch.client(), await scratch.client()];
      await client.query(`${EARLIER_CHANGES}; ${insertOps(`SELECT 'idle-' || n, 1 FROM generate_series(1, 2000) n`)}`);
      const { opStore } = await scratch.open();
      await dump.query('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT pg_current_xact_id()');
      await client.query('SET synchronous_commit = off');
      const pagesAfter = async (appends: number): Promise<number[]> => {
        const first = (await opStore.head('s')) + 1n;
        await client.query(
          `DO $$ BEGIN FOR n IN ${first}..${appends} LOOP ${insertOps(`SELECT 's', n`)}; COMMIT; END LOOP; END $$`,
        );
        const position = await opStore.position();
        const append = await pagesRead(client, storeOneStatement('s', anOp({ opId: `after-${appends}` })));
        return [append, await pagesRead(client, { text: CHANGED, values: [position, '0', '', 1000] })];
      };
      const [few, many] = [await pagesAfter(100), await pagesAfter(10_000)];
      for (const nth of [0, 1]) expect(many[nth]).toBeLessThanOrEqual(1.5 * few[nth]!);
      // Earlier releases list the streams by these rows.
      expect((await client.query(`SELECT FROM stream_changes WHERE stream_id = 's'`)).rowCount).toBe(1);
    },
  );

  scratchTest('a large page scans no other stream', async (scratch) => {
    const { opStore } = await scratch.open();
    const ops = insertOps(`SELECT 's' || n % 10, n / 10 + 1 FROM generate_series(0, 19999) n`);
    await (await scratch.client()).query(`${ops}; ANALYZE stream_ops`);
    expect(await rowsScanned(() => opStore.read('s1', 0n, 10_000))).toBe(2000);
  });

  scratchTest('a full scan may be sequential, also after another read of its session', async (scratch) => {
    const connection = await scratch.connection();
    const show = (isFullScan: boolean) => connection.read({ text: 'SHOW enable_seqscan', values: [], isFullScan });
    expect([await show(false), await show(true)]).toEqual([[['off']], [['on']]]);
  });

  scratchTest('OPS-5: during a dump the log keeps its earlier key, says so, and takes appends', async (scratch) => {
    await scratch.open();
    const dump = await scratch.client();
    await dump.query(EARLIER_CHANGES);
    await dump.query('BEGIN; LOCK stream_changes IN ACCESS SHARE MODE');
    const { opStore } = await scratch.open();
    expect(scratch.warnings).toEqual([expect.stringMatching(/key of an earlier release.*start a relay again later/)]);
    await opStore.append('s', someOps(1));
    await dump.query('COMMIT');
    await scratch.open();
    const position = await opStore.position();
    await opStore.append('s', someOps(2));
    expect((await opStore.changes(position, 10)).changed).toEqual([{ stream: 's', head: 2n }]);
    expect([scratch.warnings.length, await opStore.streams(null, 10)]).toEqual([1, [{ stream: 's', head: 2n }]]);
  });

  scratchTest('FLD-1: pages of changes go through transactions of many streams, running or later', async (scratch) => {
    const { opStore } = await scratch.open();
    const slow = await scratch.client();
    await slow.query(`BEGIN; ${insertOps(`VALUES ('x', 1), ('y', 1), ('z', 1)`)}`);
    await opStore.append('seen', someOps(1));
    let position = await opStore.position();
    await slow.query('COMMIT');
    await slow.query(insertOps(`VALUES ('', 1), ('a', 1), ('b', 1), ('c', 1)`));
    const found: string[] = [];
    for (let last = ''; position !== last;) {
      const page = await opStore.changes(position, 2);
      found.push(...page.changed.map(({ stream }) => stream));
      [last, position] = [position, page.position];
    }
    expect(found).toEqual(['x', 'y', 'z', '', 'a', 'b', 'c']);
  });

  scratchTest('LIF-3: a save of many lifetimes skips a stream whose lock a cut may hold', async (scratch) => {
    const { lifetime } = await scratch.open();
    await lifetime.enable();
    const holder = await scratch.client();
    await holder.query('BEGIN');
    await holder.query(LOCK, [1, 'held']);
    await lifetime.saveEach(new Map(['held', 'free'].map((stream) => [stream, NO_LIFETIME])));
    expect((await lifetime.streams(['held', 'free'])).map(({ version }) => version)).toEqual([0n, 1n]);
  });

  scratchTest('RLY-19: every read uses an index', async (scratch) => {
    const { opStore } = await scratch.open();
    for (const stream of ['a', 'b']) for (let i = 0; i < 3; i++) await opStore.append(stream, someOps(1000, `op-${i}`));
    for (const plan of await plans(await scratch.client())) expect(plan).not.toMatch(/Seq Scan|Sort/);
  });

  scratchTest(
    'RLY-5, RLY-19: a head and an op are found by their index where the server takes every stream for a short one',
    async (scratch) => {
      const { opStore } = await scratch.open();
      const client = await scratch.client();
      for (const stream of ['a', 'b']) await opStore.append(stream, someOps(1));
      await client.query(
        "INSERT INTO stream_ops SELECT (jsonb_populate_record(ops, jsonb_build_object('stream_id', n))).* FROM stream_ops ops, generate_series(1, 5000) n WHERE stream_id = 'a'",
      );
      await client.query('ANALYZE stream_ops');
      await opStore.append('a', someOps(5000, 'more'));
      const head = await planOf(client, { text: `SELECT ${HEAD('$1')}`, values: ['a'] });
      expect(head).toMatch(/Limit.*\n *-> +Index Only Scan Backward using stream_ops_key/);
      const many = await planOf(client, storeStatement('a', someOps(50, 'new')));
      expect(many).toMatch(/Index Scan using stream_ops_op_id.*\n *Index Cond: .*op_id = given/);
    },
  );

  scratchTest('RLY-14: a watch that lost its connection hears again, and of what it missed', async (scratch) => {
    const { opStore } = await scratch.open();
    const { opStore: writer } = await scratch.open();
    const admin = await scratch.client();
    const heard = new Set<string>();
    const watch = await opStore.watch((stream) => heard.add(stream));
    const listeners = `SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE query LIKE 'LISTEN%'`;
    await until(async () => (await admin.query(listeners)).rowCount === 1);
    await until(() => scratch.time.sleepers > 0);
    await writer.append('missed', someOps(1));
    expect(heard.has('missed')).toBe(false);
    scratch.time.advance(10_000);
    await until(() => heard.has('missed'));
    await writer.append('later', someOps(1));
    await until(() => heard.has('later'));
    await watch?.close();
  });

  scratchTest('RLY-14: a watch that cannot listen leaves no connection, and one stays in the end', async (scratch) => {
    const { opStore } = await scratch.open({ url: withOption(scratch.url, `search_path=${scratch.name},pg_catalog`) });
    const { opStore: writer } = await scratch.open();
    const admin = await scratch.client();
    const heard = new Set<string>();
    const listening = `FROM pg_stat_activity WHERE query LIKE 'LISTEN%'`;
    const untilListening = async (many: number): Promise<void> => {
      await until(async () => (await admin.query(`SELECT ${listening}`)).rowCount === many);
    };
    const untilAsleep = async (): Promise<void> => {
      await until(() => scratch.time.sleepers > 0);
    };
    const watch = await opStore.watch((stream) => heard.add(stream));
    await admin.query(`CREATE FUNCTION pg_notify(text, text) RETURNS void LANGUAGE sql AS 'SELECT 1 / 0'`);
    await expect(opStore.watch(() => {})).rejects.toBeInstanceOf(Fault);
    await untilListening(1);
    await admin.query(`SELECT pg_terminate_backend(pid) ${listening}`);
    for (let attempt = 0; attempt < 3; attempt++) {
      await untilAsleep();
      scratch.time.advance(10_000);
    }
    await untilAsleep();
    await untilListening(0);
    await admin.query(`DROP FUNCTION ${scratch.name}.pg_notify`);
    scratch.time.advance(10_000);
    await writer.append('later', someOps(1));
    await until(() => heard.has('later'));
    await untilListening(1);
    await watch?.close();
  });

  scratchTest('OPS-4: a call that waits too long for a connection is not done', async (scratch) => {
    const { opStore } = await scratch.open({ poolMax: 1, acquireTimeoutMs: 1000 });
    const holder = await scratch.client();
    await holder.query('BEGIN');
    await holder.query(LOCK, [1, 's']);
    const held = opStore.append('s', someOps(1));
    await untilWaiting(holder, 1);
    await expect(opStore.append('t', someOps(1))).rejects.toMatchObject({ code: 'unavailable', outcome: 'not-done' });
    await holder.query('COMMIT');
    expect(await held).toEqual([{ kind: 'stored', seq: 1n }]);
  });

  scratchTest('RLY-3: a page is one statement, so no commit comes between its parts', async (scratch) => {
    const { opStore } = await scratch.open();
    await opStore.append('s', someOps(3));
    const connection = await scratch.connection();
    const statements = jest.spyOn(connection, 'read');
    expect(await read(connection, 's', 0n, 2, 1_000_000)).toMatchObject({ next: 2n });
    expect(statements).toHaveBeenCalledTimes(1);
  });

  scratchTest('one connection serves calls that overlap, each by itself', async (scratch) => {
    const connection = await scratch.connection();
    const bad = connection.write([{ text: 'SELECT 1 / 0', values: [] }]);
    const good = connection.write<[number]>([{ text: 'SELECT 1', values: [] }]);
    await expect(bad).rejects.toMatchObject({ code: 'internal' });
    expect(await good).toEqual([[[1]]]);
  });
});

async function planOf(client: pg.Client, { text, values }: Statement): Promise<string> {
  const { rows } = await client.query(`EXPLAIN ${text}`, [...values]);
  return rows.map((row) => row['QUERY PLAN']).join('\n');
}

function withOption(text: string, option: string): string {
  const url = new URL(text);
  url.searchParams.set('options', `${url.searchParams.get('options')} -c ${option}`);
  return url.href;
}

describe('single ops of several streams at once', () => {
  const STREAMS = ['first', 'a', 'b', 'c', '"\\é'];

  scratchTest('RLY-1, RLY-4: share a transaction, and each follows the head of its stream', async (scratch) => {
    const { opStore } = await scratch.open();
    await opStore.append('a', someOps(2));
    await opStore.append('b', someOps(5));
    await opStore.erase('b');
    const values = ['v', null, 'null', '', '{"a":"\\u0000"}\n😀'];
    const ops = values.map((value) => anOp({ opId: 'new', value, site: 2n ** 63n - 1n, extra: '{"b":1.0}' }));
    const outcomes = await Promise.all(STREAMS.map((stream, at) => opStore.append(stream, [ops[at]!])));
    expect(outcomes.flat()).toEqual([1n, 3n, 6n, 1n, 1n].map((seq) => ({ kind: 'stored', seq })));
    for (const [at, stream] of STREAMS.entries())
      expect((await opStore.read(stream, 0n, 9)).ops.at(-1)?.op).toEqual(ops[at]);
    const transactions = `SELECT DISTINCT xmin::text FROM stream_ops WHERE op_id = 'new'`;
    expect((await (await scratch.client()).query(transactions)).rowCount).toBe(2);
  });

  scratchTest('RLY-3, RLY-5: a locked stream waits alone, and a repeat keeps its seq', async (scratch) => {
    const { opStore } = await scratch.open();
    await opStore.append('b', someOps(2));
    const other = await scratch.client();
    await other.query('BEGIN');
    await foreignAppend(other, 'a', 'foreign');
    const [first, locked, ...rest] = STREAMS.map((stream) => opStore.append(stream, someOps(1)));
    const kinds = ['stored', 'existing', 'stored', 'stored'];
    expect((await Promise.all([first, ...rest])).flat()).toEqual(kinds.map((kind) => ({ kind, seq: 1n })));
    await other.query('COMMIT');
    expect(await locked).toEqual([{ kind: 'stored', seq: 2n }]);
  });

  scratchTest('an op that the server refuses fails alone', async (scratch) => {
    const { opStore } = await scratch.open();
    await (await scratch.client()).query(`ALTER TABLE stream_ops ADD CHECK (stream_id <> 'b')`);
    const ends = await Promise.allSettled(STREAMS.map((stream) => opStore.append(stream, someOps(1))));
    expect(ends.map(({ status }) => status === 'rejected')).toEqual([false, false, true, false, false]);
    expect(await Promise.all(STREAMS.map((stream) => opStore.head(stream)))).toEqual([1n, 1n, 0n, 1n, 1n]);
  });

  scratchTest('RLY-4: two relays that write the same streams in opposite order leave no gap', async (scratch) => {
    const streams = Array.from({ length: 60 }, (_, at) => `s${at}`);
    const write = async (name: string, order: readonly string[]) => {
      const { opStore } = await scratch.open();
      for (const op of someOps(2, name)) await Promise.all(order.map((stream) => opStore.append(stream, [op])));
    };
    await Promise.all([write('one', streams), write('other', streams.toReversed())]);
    const whole = 'SELECT FROM stream_ops GROUP BY stream_id HAVING count(*) = 4 AND max(seq) = 4';
    expect((await (await scratch.client()).query(whole)).rowCount).toBe(60);
  });
});
