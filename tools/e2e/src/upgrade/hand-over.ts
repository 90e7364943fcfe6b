/** Cases in which one build writes data and stops, and another opens it. The first release has its own case. */
import { globSync } from 'node:fs';
import path from 'node:path';
import { fileURLToPath } from 'node:url';
import { until } from '@tidemark/kernel/testing';
import { untilPasses } from '../testing/deployment.ts';
import { ask } from '../testing/http.ts';
import { eagerRetention, start } from '../testing/lifetime-drill.ts';
import { newFolder } from '../testing/lifetime-places.ts';
import { NO_LIFETIME } from './every-release.ts';
import {
  type Document,
  EVENTS,
  NOTES,
  type Service,
  contentOf,
  erase,
  expectRounds,
  notesOf,
  postAgain,
  postRound,
  pushCounted,
  startAll,
  startWriters,
  stop,
  tidemark,
  untilCut,
  write,
} from './traffic.ts';

/** The folders of two builds. */
export interface HandOver {
  readonly from: string;
  readonly to: string;
  /** The positions of the second release name no topic, so its subscribers get a new snapshot. */
  readonly resetsSubscribers?: boolean;
  /** Folds follow no erasure of a release before 0.14.0. */
  readonly keepsErasedDocuments?: boolean;
}

const ERASED = 'erased';

/** A log that was cut into a folder archive and has an erased stream. `env` has an eager retention. */
export async function handOverCutLog(handOver: HandOver, env: NodeJS.ProcessEnv): Promise<void> {
  const { from, to, resetsSubscribers, keepsErasedDocuments } = handOver;
  const archived = (pattern: string) => globSync(`**/${pattern}`, { cwd: fileURLToPath(env.TIDEMARK_ARCHIVE!) });
  const writers = await startWriters(from, env);
  await write(writers, 'a');
  await write(writers, 'b');
  await pushCounted(writers.relay, ERASED, notesOf('a'));
  await untilCut(writers.relay);
  // Only now, because a fold holds ops back until it reports, which takes many seconds.
  const old = { ...writers, fold: await start('fold-worker', env, from) };
  const written = await expectRounds(old, ['a', 'b']);
  const cursors = await cursorsOf(old.fold);
  const ofErased = await contentOf(old, ERASED);
  expect(await erase(old.relay, ERASED)).toMatchObject({ erased: 5, head: 5 });
  await stop(old.relay, old.ingest, old.fold);
  const segments = archived('*.ndjson.gz');
  expect(segments).not.toEqual([]);
  expect(archived('erased.json')).toHaveLength(1);

  const next = await startAll(to, env);
  expect(await expectRounds(next, ['a', 'b'])).toEqual(written);
  if (keepsErasedDocuments) expect(await contentOf(next, ERASED)).toEqual({ ...ofErased, ops: [] });
  else await untilPasses(async () => expect(await contentOf(next, ERASED)).toMatchObject({ ops: [], documents: [] }));
  expect(await pushCounted(next.relay, NOTES, notesOf('a'))).toEqual({ seq: 5, repeated: 5 });
  expect(await postAgain(next.ingest, 'a')).toEqual({ duplicate: true });
  expect(await pushCounted(next.relay, ERASED, notesOf('a'))).toEqual({ seq: 10, repeated: 0 });
  await write(next, 'c');
  await expectRounds(next, ['a', 'b', 'c']);
  await expectToGoOn(next.fold, cursors, resetsSubscribers);

  await stop(next.fold);
  await fetch(`${next.relay.url}/v1/log/folds/fold`, { method: 'DELETE' });
  await untilCut(next.relay);
  expect(archived('*.ndjson.gz')).toEqual(expect.arrayContaining(segments));
  expect(await tidemark(to, env, 'log', 'verify')).toContain('ops: 26,');
  // The documents of the erased stream may have outlived their ops, so they cannot be compared.
  expect(await tidemark(to, env, 'log', 'verify', '--views', EVENTS, NOTES)).toContain('ops: 21,');
}

/** A folder of `tidemark backup` with events in its queue, restored as docs/operating/backup.md says. */
export async function handOverBackup({ from, to }: HandOver): Promise<void> {
  const env = { ...eagerRetention(), ...NO_LIFETIME };
  const old = await startAll(from, env);
  await write(old, 'a');
  const written = await expectRounds(old, ['a']);
  await stop(old.relay);
  await postRound(old.ingest, 'waiting');
  const backup = path.join(newFolder(), 'backup');
  const [relay] = await Promise.all([
    start('relay', { ...env, RELAY_INTAKE: 'off' }, from),
    tidemark(from, env, 'backup', backup),
  ]);
  const lost = await pushCounted(relay, NOTES, notesOf('lost'));
  await stop(relay, old.ingest, old.fold);

  const restored = { ...env, TIDEMARK_DATA: path.join(newFolder(), 'data') };
  await tidemark(to, restored, 'restore', backup);
  const next = await startAll(to, restored);
  const found = await expectRounds(next, ['a'], ['a', 'waiting']);
  expect(found.notes).toEqual(written.notes);
  expect(found.events.ops.slice(0, 2)).toEqual(written.events.ops);
  expect(await pushCounted(next.relay, NOTES, notesOf('a'))).toEqual({ seq: 5, repeated: 5 });
  // A backup has no ids, so it is the log that recognises these.
  for (const round of ['a', 'waiting']) await postAgain(next.ingest, round);
  await write(next, 'b');
  await expectRounds(next, ['a', 'b'], ['a', 'waiting', 'b']);
  // The copy was recognised: a reader of the lost ops is told so, and misses none of the new ones.
  const answer = await fetch(`${next.relay.url}/streams/${NOTES}/ops?since=${lost.seq}`);
  expect(answer.headers.get('tidemark-lost-after')).toBe('5');
  expect(await answer.json()).toMatchObject({ ops: notesOf('b').map(({ opId }) => ({ op_id: opId })) });
  expect(await tidemark(to, restored, 'log', 'verify', '--views')).toContain('ops: 16,');
}

/** Log, ids, views, and a queue in which events still wait. `env` has no retention. */
export async function handOverStores({ from, to, resetsSubscribers }: HandOver, env: NodeJS.ProcessEnv): Promise<void> {
  const old = await startAll(from, env);
  await write(old, 'a');
  await write(old, 'b');
  const written = await expectRounds(old, ['a', 'b']);
  const cursors = await cursorsOf(old.fold);
  await stop(old.relay, old.fold);
  await postRound(old.ingest, 'waiting');
  await stop(old.ingest);

  const next = await startAll(to, env);
  const found = await expectRounds(next, ['a', 'b'], ['a', 'b', 'waiting']);
  expect(found.notes).toEqual(written.notes);
  expect(found.events.ops.slice(0, 4)).toEqual(written.events.ops);
  expect(await pushCounted(next.relay, NOTES, notesOf('a'))).toEqual({ seq: 5, repeated: 5 });
  for (const round of ['a', 'waiting']) expect(await postAgain(next.ingest, round)).toEqual({ duplicate: true });
  await write(next, 'c');
  await expectRounds(next, ['a', 'b', 'c'], ['a', 'b', 'waiting', 'c']);
  await expectToGoOn(next.fold, cursors, resetsSubscribers);
  expect(await tidemark(to, env, 'log', 'verify', '--views')).toContain('ops: 23,');
}

/** The same for the first release, which folds only events and has no command. */
export async function handOverFirstStores({ from, to }: HandOver, env: NodeJS.ProcessEnv): Promise<void> {
  const old = await startAll(from, env);
  await write(old, 'a');
  const written = await contentOf(old, EVENTS);
  await stop(old.relay, old.fold);
  await postRound(old.ingest, 'waiting');
  await stop(old.ingest);

  const next = await startAll(to, env);
  // The notes get their documents by a rebuild.
  await until(async () => (await contentOf(next, NOTES)).documents.length !== 0);
  const found = await expectRounds(next, ['a'], ['a', 'waiting']);
  expect(found.events.ops.slice(0, 2)).toEqual(written.ops);
  expect(await pushCounted(next.relay, NOTES, notesOf('a'))).toEqual({ seq: 5, repeated: 5 });
  for (const round of ['a', 'waiting']) expect(await postAgain(next.ingest, round)).toEqual({ duplicate: true });
}

interface Changes {
  readonly documents: readonly Document[];
  readonly reset: boolean;
  readonly complete: boolean;
  readonly next: string;
}

/** The `next` of a subscriber that has the note `a` of a snapshot, and of one that has all of it: `a` and `b`. */
type Cursors = readonly [within: string, after: string];

const changes = (fold: Service, query: string) => ask<Changes>(`${fold.url}/v1/streams/${NOTES}/changes/note?${query}`);

async function cursorsOf(fold: Service): Promise<Cursors> {
  const [within, after] = [await changes(fold, 'limit=1'), await changes(fold, '')];
  expect([within, after]).toMatchObject([
    { documents: [{ id: 'a' }], complete: false },
    { documents: [{ id: 'a' }, { id: 'b' }], complete: true },
  ]);
  return [within.next, after.next];
}

/** Both subscribers have all notes once `c` is written. */
async function expectToGoOn(fold: Service, [within, after]: Cursors, isReset = false): Promise<void> {
  for (const [since, known] of [
    [within, ['a']],
    [after, ['a', 'b']],
  ] as const) {
    let page = await changes(fold, `since=${since}`);
    expect(page.reset).toBe(isReset);
    const ids = new Set([...(isReset ? [] : known), ...page.documents.map(({ id }) => id)]);
    while (!ids.has('c')) {
      page = await changes(fold, `since=${page.next}&wait=50`);
      for (const { id } of page.documents) ids.add(id);
    }
    expect([[...ids], page.complete]).toEqual([['a', 'b', 'c'], true]);
  }
}
