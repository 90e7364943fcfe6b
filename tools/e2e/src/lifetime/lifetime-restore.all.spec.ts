import { cpSync } from 'node:fs';
import path from 'node:path';
import { connectFold } from '@tidemark/libs-client';
import { FIRST_RELEASE } from '@tidemark/tools-services';
import { serverTests } from '@tidemark/tools-services/testing';
import {
  ask,
  backedUp,
  eagerRetention,
  type Installation,
  onDynamodb,
  onPostgres,
  onSqlite,
  pullAll,
  random,
  start,
  tidemarkLog,
  untilFloor,
} from './lifetime-drill.ts';
import { newFolder } from './lifetime-places.ts';
import { buildRelease } from '../testing/release.ts';
import { buildServices } from '../testing/service-process.ts';
import { NO_LIFETIME, forReleased, push, takesTurnsAndReads } from '../upgrade/every-release.ts';

const TEST_MS = 600_000;
const postgresTest = serverTests('postgres');
const dynamodbTest = serverTests('dynamodb');
let released: string;
beforeAll(async () => {
  released = await buildRelease(FIRST_RELEASE);
  await buildServices('relay', 'ingest', 'fold-worker');
}, TEST_MS);

function onEachStore(title: string, work: (installation: Installation) => Promise<void>): void {
  test(`${title}: SQLite`, () => work(onSqlite()), TEST_MS);
  postgresTest(`${title}: Postgres`, async ({ endpoint }) => work(await onPostgres(endpoint)), TEST_MS);
  dynamodbTest(`${title}: DynamoDB`, async ({ endpoint }) => work(await onDynamodb(endpoint)), TEST_MS);
}

const saying = (text: string) => expect.stringContaining(text);

onEachStore(
  'LIF-11, LIF-16: the drill: back up under load, kill, restore, recover, verify, go on',
  async ({ env, copy }) => {
    const [relay, ingest] = await Promise.all([start('relay', env), start('ingest', env)]);
    let answered = 0;
    // Every other event has no id, so its op is named by its place in the queue.
    const post = (url: string, n: number) =>
      ask(`${url}/v1/ingest?table=events`, JSON.stringify({ n, ...(n % 2 === 0 && { event_id: `e${n}` }) }));
    const load = (async () => {
      for (; answered < 100_000; answered++) await post(ingest.url, answered);
    })().catch(() => 'killed');
    await untilFloor(relay.url, 20 + 50 * random.fraction());
    const restored = await copy(relay.service);
    const archived = answered + 10 + Math.floor(50 * random.fraction());
    await untilFloor(relay.url, archived);
    await ingest.close();
    const { cursor } = await pullAll(relay.url, '0.events');
    await Promise.all([relay.close(), load]);

    const again = await start('relay', restored);
    const [intake, fold] = await Promise.all([start('ingest', restored), start('fold-worker', restored)]);
    const numbers = async (since: number) => {
      expect(await ask(`${again.url}/v1/intake?wait=50`)).toEqual({ pending: 0 });
      return (await pullAll(again.url, '0.events', since)).ops.map(
        ({ value }) => (JSON.parse(value) as { n: number }).n,
      );
    };
    expect(await tidemarkLog(restored, 'verify')).toMatchObject({ code: 1, stdout: saying('tidemark log recover') });
    expect(await tidemarkLog(restored, 'recover', '--relay', again.url)).toMatchObject({
      code: 0,
      stdout: saying('owns the archive'),
    });
    const lamports = async () => (await pullAll(again.url, '0.events')).ops.map(({ lamport }) => lamport);
    const recovered = Math.max(...(await lamports()));
    const newest = answered - (answered % 2);
    for (const n of [0, newest, -1, -3]) await post(intake.url, n);
    const all = await numbers(0);
    expect(new Set(all).size).toBe(all.length);
    expect(all).toEqual(expect.arrayContaining([...Array(archived).keys(), newest]));
    expect((await numbers(cursor)).slice(-2)).toEqual([-1, -3]);
    expect((await lamports()).at(-1)).toBeGreaterThan(recovered);
    const { head } = await ask<{ head: number }>(`${again.url}/v1/streams/0.events`);
    await ask(`${fold.url}/v1/streams/0.events/documents/events/e0?min_seq=${head}&wait=50`);
    expect(await tidemarkLog(restored, 'readers', '--relay', again.url)).toMatchObject({
      code: 0,
      stdout: saying('fold fold above'),
    });
    expect(await tidemarkLog(restored, 'verify', '--views')).toMatchObject({
      code: 0,
      stdout: saying(`ops: ${all.length}, watermarks: 1`),
    });
  },
);

onEachStore(
  'LIF-14: a fold follows a cut and a restore, and its subscribers get no lost op afterwards',
  async ({ env, copy }) => {
    const views = {
      FOLD_VIEWS: env.FOLD_VIEWS ?? 'sqlite',
      FOLD_VIEWS_TABLE: env.FOLD_VIEWS_TABLE,
      TIDEMARK_DATA: newFolder(),
    };
    const startFold = (log: NodeJS.ProcessEnv) =>
      start('fold-worker', {
        ...log,
        ...views,
        FOLD_SQLITE_FILE: path.join(log.TIDEMARK_DATA!, 'relay.sqlite'),
      });
    const nextDocuments = async (url: string, since: string | null) => {
      for await (const { documents, next, reset } of connectFold({ url }).changes('s', 'item', { since }))
        if (documents.length > 0) return { ids: documents.map(({ id }) => id).join(''), next, reset };
      throw new Error('the changes ended');
    };
    const relay = await start('relay', env);
    await push(relay.url, 'abc');
    await untilFloor(relay.url, 2);
    const fold = await startFold(env);
    const restored = await copy(relay.service);
    await push(relay.url, 'x');
    await ask(`${fold.url}/v1/streams/s/watermark?min_seq=4&wait=50`);
    const before = await nextDocuments(fold.url, null);
    expect(before.ids).toBe('abcx');
    await Promise.all([relay.close(), fold.close()]);

    const again = await start('relay', restored);
    const { url } = await startFold(restored);
    const pages = await Promise.all([nextDocuments(url, before.next), nextDocuments(url, null)]);
    expect(pages).toMatchObject(Array(2).fill({ ids: 'abc', reset: true }));
    await push(again.url, 'd');
    expect(await nextDocuments(url, pages[0].next)).toMatchObject({ ids: 'd', reset: false });
  },
);

onEachStore(
  'LIF-22: the first release goes on with the log until a cut, and its client notices no cut or restore',
  (installation) => takesTurnsAndReads(released, installation),
);

onEachStore(
  'LIF-12, LIF-22: a copy is recognised without any setting, and the first release is not ready on it',
  async ({ env, copy }) => {
    const relay = await start('relay', { ...env, ...NO_LIFETIME });
    await push(relay.url, 'a');
    const restored = { ...(await copy(relay.service)), ...NO_LIFETIME };
    await push(relay.url, 'x');
    const { url } = await start('relay', restored);
    await push(url, 'b');
    expect((await pullAll(url, 's', 2)).ops).toMatchObject([{ op_id: 'b' }]);
    await ask(`${url}/readyz`);
    expect(await tidemarkLog(restored, 'verify')).toMatchObject({ code: 0 });
    const older = start('relay', forReleased(restored), released).then((old) => ask(`${old.url}/readyz`));
    await expect(older).rejects.toThrow(/has format|readyz: 503/);
  },
);

test(
  'LIF-12, LIF-22: the first release refuses a backup, on which it would give seqs again',
  async () => {
    const env = { ...eagerRetention(), ...NO_LIFETIME } as NodeJS.ProcessEnv;
    await push((await start('relay', env)).url, 'a');
    await expect(start('relay', forReleased(await backedUp(env)), released)).rejects.toThrow(/has format 4/);
  },
  TEST_MS,
);

test(
  'LIF-16: copies fit together in the order queue, views, log and without ids, and each wrong order is caught',
  async () => {
    const env = { ...eagerRetention(), ...NO_LIFETIME } as NodeJS.ProcessEnv;
    const post = (url: string, id: string) =>
      ask<{ duplicate?: true }>(`${url}/v1/ingest?table=events`, `{"event_id":"${id}"}`);
    const [ingest, fold] = await Promise.all([start('ingest', env), start('fold-worker', env)]);
    await (await start('relay', env)).service.stop();
    await post(ingest.url, 'answered');
    const early = await backedUp(env);
    const relay = await start('relay', env);
    await ask(`${relay.url}/v1/intake?wait=50`);
    await ask(`${fold.url}/v1/streams/0.events/watermark?min_seq=1&wait=50`);
    const late = await backedUp(env);
    await post(ingest.url, 'lost');
    await Promise.all([ingest.service.stop(), relay.close(), fold.close()]);

    const problemsOf = async (...copies: NodeJS.ProcessEnv[]) => {
      const restored = { ...env, TIDEMARK_DATA: newFolder() };
      for (const [nth, part] of ['queue', 'views.sqlite', 'relay.sqlite', 'dedupe'].slice(0, copies.length).entries())
        cpSync(path.join(copies[nth]!.TIDEMARK_DATA!, part), path.join(restored.TIDEMARK_DATA, part), {
          recursive: true,
        });
      const [again, intake] = await Promise.all([start('relay', restored), start('ingest', restored)]);
      const { duplicate } = await post(intake.url, 'lost');
      await ask(`${again.url}/v1/intake?wait=50`);
      const { length } = (await pullAll(again.url, '0.events')).ops.filter(({ value }) => value.includes('answered'));
      await Promise.all([again.close(), intake.close()]);
      const { stdout } = await tidemarkLog(restored, 'verify');
      return [
        length !== 1 && `stored ${length} times`,
        /watermark is at/.test(stdout) && 'view ahead',
        duplicate && 'duplicate',
      ].filter(Boolean);
    };
    expect(await problemsOf(early, late, late)).toEqual([]);
    expect(await problemsOf(late, early, early)).toEqual(['stored 0 times']);
    expect(await problemsOf(early, late, early)).toEqual(['view ahead']);
    expect(await problemsOf(early, early, late, env)).toEqual(['duplicate']);
  },
  TEST_MS,
);
