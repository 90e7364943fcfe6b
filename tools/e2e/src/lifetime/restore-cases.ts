/** What built services do with a restored copy of their stores. */
import path from 'node:path';
import { connectFold } from '@tidemark/libs-client';
import { FIRST_RELEASE } from '@tidemark/tools-services';
import { ask, pullAll } from '../testing/http.ts';
import { buildRelease } from '../testing/release.ts';
import { NO_LIFETIME, forReleased, pushEvents } from '../upgrade/every-release.ts';
import { type Installation, random, start, tidemarkLog, untilFloor } from '../testing/lifetime-drill.ts';
import { newFolder } from '../testing/lifetime-places.ts';

interface RestoreCase {
  readonly title: string;
  run(installation: Installation): Promise<void>;
}

const saying = (text: string): unknown => expect.stringContaining(text);

export const drill: RestoreCase = {
  title: 'LIF-11, LIF-16: the drill: back up under load, kill, restore, recover, verify, go on',
  run: async ({ env, copy }) => {
    const [relay, ingest] = await Promise.all([start('relay', env), start('ingest', env)]);
    let answered = 0;
    // Every other event has no id, so its op is named by its place in the queue.
    const postEvent = (url: string, n: number) =>
      ask(`${url}/v1/ingest?table=events`, JSON.stringify({ n, ...(n % 2 === 0 && { event_id: `e${n}` }) }));
    const load = (async () => {
      for (; answered < 100_000; answered++) await postEvent(ingest.url, answered);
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
    for (const n of [0, newest, -1, -3]) await postEvent(intake.url, n);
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
};

export const foldCase: RestoreCase = {
  title: 'LIF-14: a fold follows a cut and a restore, and its subscribers get no lost op afterwards',
  run: async ({ env, copy }) => {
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
    await pushEvents(relay.url, 'abc');
    await untilFloor(relay.url, 2);
    const fold = await startFold(env);
    const restored = await copy(relay.service);
    await pushEvents(relay.url, 'x');
    await ask(`${fold.url}/v1/streams/s/watermark?min_seq=4&wait=50`);
    const before = await nextDocuments(fold.url, null);
    expect(before.ids).toBe('abcx');
    await Promise.all([relay.close(), fold.close()]);

    const again = await start('relay', restored);
    const { url } = await startFold(restored);
    const pages = await Promise.all([nextDocuments(url, before.next), nextDocuments(url, null)]);
    expect(pages).toMatchObject(Array(2).fill({ ids: 'abc', reset: true }));
    await pushEvents(again.url, 'd');
    expect(await nextDocuments(url, pages[0].next)).toMatchObject({ ids: 'd', reset: false });
  },
};

export const firstReleaseCases: readonly RestoreCase[] = [
  {
    title: 'LIF-12, LIF-22: a copy is recognised without any setting, and the first release is not ready on it',
    run: async ({ env, copy }) => {
      const relay = await start('relay', { ...env, ...NO_LIFETIME });
      await pushEvents(relay.url, 'a');
      const restored = { ...(await copy(relay.service)), ...NO_LIFETIME };
      await pushEvents(relay.url, 'x');
      const { url } = await start('relay', restored);
      await pushEvents(url, 'b');
      expect((await pullAll(url, 's', 2)).ops).toMatchObject([{ op_id: 'b' }]);
      await ask(`${url}/readyz`);
      expect(await tidemarkLog(restored, 'verify')).toMatchObject({ code: 0 });
      const older = start('relay', forReleased(restored), await buildRelease(FIRST_RELEASE)).then((old) =>
        ask(`${old.url}/readyz`),
      );
      await expect(older).rejects.toThrow(/has format|readyz: 503/);
    },
  },
];
