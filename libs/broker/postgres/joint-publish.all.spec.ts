import {
  Proxy,
  ScratchSchema,
  closeAfterTest,
  requireStandby,
  expectPlansToSurviveGrowth,
} from '@tidemark/driver/postgres/testing';
import { until } from '@tidemark/kernel/testing';
import { serverTests, type StartedService } from '@tidemark/tools-services/testing';
import pg from 'pg';
import type { Broker } from '../port.ts';
import { drain, join } from '../testing/conformance/harness.ts';
import { PostgresHarness } from '../testing/postgres/broker.ts';
import { CREATE_IDS, jointMessage, specIds } from '../testing/postgres/joint.ts';
import type { PostgresBrokerOptions } from './index.ts';

const TOPIC = { queueName: 'acme', table: 'clicks' };

interface Process {
  readonly broker: Broker;
  /** Makes one joint publish, and returns the kind of its outcome. */
  publish(texts: readonly string[], size?: number): Promise<string>;
}

interface Place {
  readonly postgres: StartedService;
  readonly schema: ScratchSchema;
  open(options?: Partial<PostgresBrokerOptions>): Promise<Process>;
  /** The ids in their order as texts, and the messages in that of the queue. */
  stored(): Promise<{ ids: string[]; queued: string[] }>;
}

const postgresTest = serverTests('postgres');

function jointTest(title: string, run: (place: Place) => Promise<void>): void {
  postgresTest(title, async (postgres) => {
    const schema = await ScratchSchema.make(postgres.endpoint);
    await schema.query(CREATE_IDS);
    const harness = new PostgresHarness({ url: schema.url });
    const reader = await harness.open();
    await reader.openQueue('acme', 1n << 40n);
    const open: Place['open'] = async (options) => {
      const broker = await harness.open(options);
      const jointly = broker.jointlyWith(specIds);
      const publish: Process['publish'] = async (texts, size) => {
        const messages = texts.map((text) => jointMessage(text, size));
        return (await jointly(TOPIC, messages)).kind;
      };
      return { broker, publish };
    };
    const stored: Place['stored'] = async () => {
      const { rows } = await schema.query('SELECT id FROM spec_ids');
      const queued = await drain(await join(reader));
      return { ids: rows.map(({ id }) => id as string).sort(), queued: queued.map((text) => text.trimEnd()) };
    };
    try {
      await run({ postgres, schema, open, stored });
    } finally {
      await harness.close();
      await schema.remove();
    }
  });
}

const both = (...texts: string[]) => ({ ids: texts.toSorted(), queued: texts });
const insertId = (id: string): string =>
  `INSERT INTO spec_ids VALUES ('${specIds.keyOf(id).toString('hex')}', '${id}')`;
const numbered = (prefix: string, count: number): string[] => Array.from({ length: count }, (_, i) => `${prefix}${i}`);

async function isWaitingFor(schema: ScratchSchema, event: string): Promise<boolean> {
  return (await schema.query('SELECT FROM pg_stat_activity WHERE wait_event = $1', [event])).rows.length > 0;
}

jointTest('MOV-5: a process that runs stores no event and no id while the queue is sealed', async (place) => {
  const [{ broker, publish }, mover] = [await place.open(), await place.open()];
  const seal = mover.broker.seal!;
  for (const round of ['a', 'b']) {
    expect(await publish([round])).toBe('stored');
    await seal.set();
    expect(await publish(['late'])).toBe('declined');
    expect(await broker.publish(TOPIC, Buffer.from('late'))).toMatchObject({ kind: 'sealed' });
    await expect(broker.openQueue('acme', 1n << 40n)).rejects.toThrow('tidemark log move');
    expect(await broker.seal!.isSet()).toBe(true);
    await seal.lift();
    expect(await broker.seal!.isSet()).toBe(false);
  }
  expect(await place.stored()).toEqual(both('a', 'b'));
});

jointTest(
  'ING-2: concurrent calls share a transaction, and one with a known id or key is declined alone',
  async (place) => {
    const { broker, publish } = await place.open();
    await place.schema.query(insertId('known'));
    await broker.publish(TOPIC, Buffer.from('queued'), { idempotencyKey: 'queued' });
    const calls = [['b', 'a'], ['x', 'known'], ['queued', 'y'], ['c'], ['z', 'c']];
    const outcomes = await Promise.all(calls.map((texts) => publish(texts)));
    expect(outcomes).toEqual(['stored', 'declined', 'declined', 'stored', 'declined']);
    const { rows } = await place.schema.query(`
    SELECT count(*)::integer FROM spec_ids, queue_batches WHERE spec_ids.xmin = queue_batches.xmin AND count = 3`);
    expect(rows).toEqual([{ count: 3 }]);
    expect(await place.stored()).toEqual({ ids: ['a', 'b', 'c', 'known'], queued: ['queued', 'b', 'a', 'c'] });
  },
);

jointTest('BRK-3: a call without room is declined as a whole, and marks no id', async ({ open, stored }) => {
  const { broker, publish } = await open();
  await broker.openQueue('acme', 2500n);
  const outcomes = await Promise.all([publish(['a'], 1000), publish(['b', 'c'], 1000), publish(['d'], 1000)]);
  expect(outcomes).toEqual(['stored', 'declined', 'stored']);
  expect(await stored()).toEqual(both('a', 'd'));
  expect(await publish(['b', 'c'], 1000)).toBe('stored');
  await broker.openQueue('acme', 1n << 40n);
  expect(await publish(numbered('many-', 1001))).toBe('declined');
  expect(await publish(numbered('large-', 9), 1_000_000)).toBe('declined');
});

jointTest(
  'DDP-2: an id that another process is claiming at that moment stores nothing',
  async ({ open, schema, stored }) => {
    const { publish } = await open();
    const other = new pg.Client(schema.url);
    await other.connect();
    await other.query(`BEGIN; ${insertId('b')}`);
    let hasEnded = false;
    const publishing = publish(['a', 'b']).finally(() => (hasEnded = true));
    await until(() => hasEnded || isWaitingFor(schema, 'transactionid'));
    await other.query('COMMIT').finally(() => other.end());
    expect(await publishing).toBe('declined');
    expect(await publish(['c'])).toBe('stored');
    expect(await stored()).toEqual({ ids: ['b', 'c'], queued: ['c'] });
  },
);

jointTest(
  'DDP-2: three processes that publish the same ids at once store each once, small or large',
  async ({ open, stored }) => {
    const processes = await Promise.all([open(), open(), open()]);
    const calls = numbered('call-', 40).map((call) => numbered(`${call}-`, 3));
    for (const [nth, texts] of calls.entries()) {
      const size = nth % 2 === 0 ? 0 : 5000;
      const shared = processes.map(({ publish }) => publish(texts, size));
      const own = processes.map(({ publish }, process) => publish([`own-${nth}-${process}`], size));
      expect((await Promise.all(shared)).sort()).toEqual(['declined', 'declined', 'stored']);
      expect(await Promise.all(own)).toEqual(['stored', 'stored', 'stored']);
    }
    const { ids, queued } = await stored();
    expect(queued.toSorted()).toEqual(ids);
    expect(queued.filter((text) => text.startsWith('call-'))).toEqual(calls.flat());
  },
);

const SYNCED =
  'DDP-3: nobody sees a write before it is synced; without an answer it may be stored, and those behind it are not';
jointTest(SYNCED, async ({ postgres, schema, open, stored }) => {
  const proxy = closeAfterTest(await Proxy.before(schema.url));
  const { publish } = await open({ url: proxy.url, poolMax: 1 });
  await requireStandby(postgres.endpoint, 'gone');
  try {
    const unanswered = publish(['a']);
    await until(() => isWaitingFor(schema, 'SyncRep'));
    const { rows } = await schema.query('SELECT FROM spec_ids UNION ALL SELECT FROM queue_batches WHERE nth > 0');
    expect(rows).toEqual([]);
    const behind = publish(['b']);
    proxy.drop();
    expect([await unanswered, await behind]).toEqual(['unavailable', 'declined']);
  } finally {
    await requireStandby(postgres.endpoint, '');
  }
  expect([await publish(['a']), await publish(['c'])]).toEqual(['declined', 'stored']);
  expect(await stored()).toEqual(both('a', 'c'));
});

for (const statistics of ['missing', 'of tiny tables'])
  jointTest(`the plan of a plain publish suits many queues and rows, with statistics ${statistics}`, async (place) => {
    const { schema } = place;
    for (const table of ['queue_batches', 'queue_queues']) {
      await schema.query(`ALTER TABLE ${table} SET (autovacuum_enabled = off)`);
      if (statistics !== 'missing') await schema.query(`VACUUM ANALYZE ${table}`);
    }
    const { broker } = await place.open({ poolMax: 1 });
    const keys = numbered('key-', 102);
    const publish = async (count: number): Promise<void> => {
      for (const key of keys.splice(0, count)) await broker.publish(TOPIC, Buffer.from(key), { idempotencyKey: key });
    };
    const grow = async (): Promise<void> => {
      await publish(100);
      await schema.query(`
        INSERT INTO queue_queues (tenant, name, bytes_max) SELECT int4send(n), n, 1 FROM generate_series(1, 1000) n`);
    };
    await expectPlansToSurviveGrowth(1, () => publish(1), grow);
  });

jointTest('ING-2: the plan that was made for tiny tables reads as few rows of large ones', async ({ open, schema }) => {
  await schema.query(
    'ALTER TABLE spec_ids SET (autovacuum_enabled = off); ALTER TABLE queue_batches SET (autovacuum_enabled = off)',
  );
  await schema.query('VACUUM ANALYZE spec_ids, queue_batches');
  const { broker, publish } = await open({ poolMax: 1 });
  for (const text of numbered('id-', 200)) expect(await publish([text])).toBe('stored');
  await broker.close();
  const counts = `
    SELECT sum(n_tup_ins)::integer AS written, sum(seq_tup_read + idx_tup_fetch)::integer AS read FROM pg_stat_user_tables
    WHERE relid IN ('spec_ids'::regclass, 'queue_batches'::regclass)`;
  await until(async () => (await schema.query(counts)).rows[0].written >= 400);
  // Scans would read 20,000 rows of each table.
  expect((await schema.query(counts)).rows[0].read).toBeLessThan(2000);
});

for (const statistics of ['missing', 'of tiny tables'])
  jointTest(
    `a consumer's kept plans suit a queue of many single events, with statistics ${statistics}`,
    async ({ open, schema }) => {
      for (const table of ['queue_batches', 'queue_places']) {
        await schema.query(`ALTER TABLE ${table} SET (autovacuum_enabled = off)`);
        if (statistics !== 'missing') await schema.query(`VACUUM ANALYZE ${table}`);
      }
      const { broker, publish } = await open({ poolMax: 1 });
      const consumer = await join(broker);
      const ids = numbered('id-', 202);
      const passEvents = async (count: number): Promise<void> => {
        const texts = ids.splice(0, count);
        for (const text of texts) await publish([text]);
        expect(await drain(consumer)).toHaveLength(count);
      };
      const grow = async (): Promise<void> => {
        await passEvents(200);
        await schema.query(`INSERT INTO queue_places SELECT -n, 1, 0, 0, 0, '{}' FROM generate_series(1, 1000) n`);
      };
      await expectPlansToSurviveGrowth(4, () => passEvents(1), grow);
    },
  );
