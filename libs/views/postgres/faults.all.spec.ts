import { mapError } from '@tidemark/driver/postgres';
import { Proxy } from '@tidemark/driver/postgres/testing';
import { until } from '@tidemark/kernel/testing';
import { NOTHING_FOLDED, type Views, NO_REVISIONS } from '../port.ts';
import { serverTests } from '@tidemark/tools-services/testing';
import { VIEWS, connectPostgresViews } from './index.ts';
import { STREAM, Scratch, bodyOf, change } from '../testing/postgres/scratch.ts';

const postgresTest = serverTests('postgres');

const UNAVAILABLE = { code: 'unavailable', outcome: 'not-done' };

function scratchTest(title: string, run: (scratch: Scratch) => Promise<void>): void {
  postgresTest(title, async ({ endpoint }) => {
    const scratch = await Scratch.make(endpoint);
    try {
      await run(scratch);
    } finally {
      await scratch.remove();
    }
  });
}

scratchTest('FLD-9: a call whose last change cannot be stored stores none of them', async (scratch) => {
  const views = await scratch.open();
  await views.saveMark(STREAM, 1, NOTHING_FOLDED, 0, NO_REVISIONS);
  const tooMuch = change('b', 1, { version: { rank: 0n, lamport: 2n ** 63n, site: 0n, seq: 1n } });
  await expect(views.apply(STREAM, 1, [change('a', 1), tooMuch])).rejects.toThrow();
  expect(await bodyOf(views, 'a')).toBeUndefined();
});

scratchTest(
  'FLD-6: names that are too long for an index are too_large, and the fault names the document',
  async (scratch) => {
    const views = await scratch.open();
    const letters = Array.from({ length: 2600 }, (_, at) => String.fromCharCode(97 + ((at * at) % 26))).join('');
    await expect(views.apply(STREAM, 1, [change('a', 1), change(letters, 1)])).rejects.toMatchObject({
      code: 'too_large',
      message: expect.stringMatching(
        /^document "events" "abe.*", field "body": its names and the stream's id take more than/,
      ),
    });
    await views.apply(STREAM, 1, [change(letters.slice(0, 2580), 1)]);
    await expect(views.saveMark('s'.repeat(1001), 1, NOTHING_FOLDED, 0, NO_REVISIONS)).rejects.toMatchObject({
      code: 'invalid',
    });
  },
);

scratchTest('FLD-9: a write whose answer is lost may be stored, and may be repeated', async (scratch) => {
  const direct = await scratch.open();
  await direct.saveMark(STREAM, 1, NOTHING_FOLDED, 0, NO_REVISIONS);
  const proxy = await Proxy.before(scratch.url);
  const views = await scratch.open({ url: proxy.url, poolMax: 1 });
  await views.mark(STREAM);
  proxy.isDeaf = true;
  const lost = expect(views.apply(STREAM, 1, [change('a', 1)])).rejects.toMatchObject({ code: 'unknown_outcome' });
  await until(async () => (await bodyOf(direct, 'a')) !== undefined);
  proxy.drop();
  await lost;
  proxy.isDeaf = false;
  await views.apply(STREAM, 1, [change('a', 1)]).catch(() => views.apply(STREAM, 1, [change('a', 1)]));
  expect(await bodyOf(direct, 'a')).toBe('1');
  await proxy.close();
});

scratchTest('OPS-6: a write that waits too long for another one is unavailable, and not done', async (scratch) => {
  const views = await scratch.open({ lockTimeoutMs: 1000 });
  await views.saveMark(STREAM, 1, NOTHING_FOLDED, 0, NO_REVISIONS);
  await views.apply(STREAM, 1, [change('a', 1)]);
  const holder = await scratch.client();
  await holder.query(`BEGIN; UPDATE view_cells SET value = value; UPDATE view_marks SET version = version`);
  await expect(views.apply(STREAM, 1, [change('a', 2)])).rejects.toMatchObject(UNAVAILABLE);
  await expect(views.saveMark(STREAM, 1, NOTHING_FOLDED, 1, NO_REVISIONS)).rejects.toMatchObject(UNAVAILABLE);
  expect(await bodyOf(views, 'a')).toBe('1');
  await holder.query('ROLLBACK');
  await views.apply(STREAM, 1, [change('a', 2)]);
  expect(await views.saveMark(STREAM, 1, NOTHING_FOLDED, 1, NO_REVISIONS)).toBe('saved');
});

scratchTest('FLD-7: a switch waits for a concurrent save of the shown mark, and then compares', async (scratch) => {
  const views = await scratch.open();
  await views.saveMark(STREAM, 1, NOTHING_FOLDED, 0, NO_REVISIONS);
  await views.startBuild(STREAM, NO_REVISIONS);
  const saver = await scratch.client();
  await saver.query(`BEGIN; UPDATE view_marks SET folded_through = 5 WHERE epoch = 1`);
  const switched = views.switchTo(STREAM, 2);
  const waits = `SELECT 1 FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND query LIKE '%view_marks%'`;
  // Not through the saver: inside a transaction the first look at this view is what all later ones show.
  const look = await scratch.client();
  await until(async () => (await look.query(waits)).rowCount !== 0);
  await saver.query('COMMIT');
  expect(await switched).toBe('conflict');
  expect((await views.mark(STREAM))?.epoch).toBe(1);
  expect((await views.build(STREAM))?.epoch).toBe(2);
});

scratchTest('FLD-5: workers that write the same documents in different orders do not deadlock', async (scratch) => {
  const workers = [await scratch.open(), await scratch.open(), await scratch.open()];
  await workers[0]!.saveMark(STREAM, 1, NOTHING_FOLDED, 0, NO_REVISIONS);
  const ids = Array.from({ length: 200 }, (_, at) => `id-${at}`);
  for (let lamport = 1; lamport <= 5; lamport++) {
    await Promise.all(
      workers.map((views, at) => {
        const order = at === 0 ? ids : at === 1 ? ids.toReversed() : [...ids.slice(100), ...ids.slice(0, 100)];
        return views.apply(
          STREAM,
          1,
          order.map((id) => change(id, 10 * lamport + at)),
        );
      }),
    );
  }
  expect(await bodyOf(workers[0]!, 'id-7')).toBe('52');
  expect((await workers[1]!.documents(STREAM, 'events', null, 1000)).documents).toHaveLength(200);
});

scratchTest('OPS-4: a large page is read in steps, in one snapshot', async (scratch) => {
  const views = await scratch.open();
  await views.saveMark(STREAM, 1, NOTHING_FOLDED, 0, NO_REVISIONS);
  const members = Array.from({ length: 2500 }, (_, at) => String(at).padStart(4, '0'));
  const tags = members.map((member) => change('a', 1, { field: 'tags', shape: 'set', member, rule: 'lower' }));
  await views.apply(STREAM, 1, [...tags, change('b', 1), change('c', 1)]);
  const { documents, next } = await views.documents(STREAM, 'events', null, 2);
  expect([documents.map(({ id }) => id), next]).toEqual([['a', 'b'], 'b']);
  expect(documents[0]!.fields.get('tags')!.members.size).toBe(2500);
});

scratchTest('OPS-1: read-only views can be read and are not ready', async (scratch) => {
  const views = await scratch.open();
  await views.saveMark(STREAM, 1, NOTHING_FOLDED, 0, NO_REVISIONS);
  await views.ping();
  const url = scratch.url.replace('search_path', 'default_transaction_read_only%3Don+-c+search_path');
  const readOnly = await scratch.open({ url });
  expect((await readOnly.mark(STREAM))?.epoch).toBe(1);
  await expect(readOnly.ping()).rejects.toMatchObject(UNAVAILABLE);
});

test('OPS-2, OPS-6: a fault names the setting of this service, the database and its message', async () => {
  const url = 'postgres://u@127.0.0.1:1/d?sslmode=disable';
  const opened = connectPostgresViews({ url, caFile: '/missing.pem', warn: () => {} });
  await expect(opened).rejects.toMatchObject({
    code: 'misconfigured',
    message: 'FOLD_PG_CA_FILE: /missing.pem cannot be read (ENOENT)',
  });
  const said = Object.assign(new Error('raw'), { code: '54000', severity: 'ERROR' });
  const { code, message } = mapError(said, 'Postgres h:1/d', VIEWS);
  expect([code, message]).toEqual(['too_large', 'Postgres h:1/d cannot store a value of this size (54000: raw)']);
});

/** Leaves the documents b to e in a retired epoch. */
async function retireEpoch(scratch: Scratch): Promise<Views> {
  const views = await scratch.open();
  await views.saveMark(STREAM, 1, NOTHING_FOLDED, 0, NO_REVISIONS);
  await views.apply(
    STREAM,
    1,
    ['b', 'c', 'd', 'e'].map((id) => change(id, 1)),
  );
  await views.startBuild(STREAM, NO_REVISIONS);
  await views.switchTo(STREAM, 2);
  return views;
}

scratchTest(
  'FLD-5: a drop continues after its last key, and then finds what was written before it',
  async (scratch) => {
    const views = await retireEpoch(scratch);
    await views.dropEpochs(STREAM, 2);
    await views.apply(STREAM, 1, [change('a', 2)]);
    await views.dropEpochs(STREAM, 2);
    expect(await scratch.look('SELECT id FROM view_cells')).toEqual(['a']);
    expect(await views.dropEpochs(STREAM, 2)).toBe(1);
    expect(await views.dropEpochs(STREAM, 2)).toBe(0);
  },
);

scratchTest('FLD-7: a drop does not continue in an epoch that is shown again after a failover', async (scratch) => {
  const views = await retireEpoch(scratch);
  await views.dropEpochs(STREAM, 2);
  await scratch.look('DELETE FROM view_marks WHERE epoch = 2');
  await scratch.look(`UPDATE view_marks SET role = 'shown'`);
  expect(await views.dropEpochs(STREAM, 2)).toBe(0);
});

scratchTest(
  'ERA-1: a drop does not report the end because another worker has deleted the same rows',
  async (scratch) => {
    const views = await retireEpoch(scratch);
    const other = await scratch.client();
    await other.query(`BEGIN; DELETE FROM view_cells WHERE id IN ('b', 'c')`);
    const dropped = views.dropEpochs(STREAM, 2);
    const waits = 'SELECT FROM pg_locks WHERE NOT granted AND pg_backend_pid() = ANY (pg_blocking_pids(pid))';
    await until(async () => (await other.query(waits)).rowCount !== 0);
    await other.query('COMMIT');
    expect(await dropped).toBe(2);
  },
);
