import { start } from '../testing/lifetime-drill.ts';
import { current } from '../testing/release.ts';
import {
  EVENTS,
  NOTES,
  erase,
  expectRounds,
  notesOf,
  opsOf,
  postAgain,
  pushCounted,
  startWriters,
  tidemark,
  untilCut,
  untilDrained,
  write,
} from './traffic.ts';

/** The last release and this build share their stores. `env` has an eager retention, which only this build applies. */
export async function runSideBySide(released: string, env: NodeJS.ProcessEnv): Promise<void> {
  const oldWriters = await startWriters(released, { ...env, RELAY_RETENTION_FILE: undefined });
  // After this the old relay holds the lease of the queue.
  await write(oldWriters, 'a');
  // Embedded ids are open in one process at a time.
  const newWriters =
    env.TIDEMARK_STORE === 'postgres'
      ? await startWriters(current, env)
      : { relay: await start('relay', env), ingest: oldWriters.ingest };
  await write(newWriters, 'b');
  await untilCut(newWriters.relay);
  const [oldFold, newFold] = await Promise.all([start('fold-worker', env, released), start('fold-worker', env)]);
  const old = { ...oldWriters, fold: oldFold };
  const next = { ...newWriters, fold: newFold };

  expect(await pushCounted(next.relay, NOTES, notesOf('a'))).toEqual({ seq: 5, repeated: 5 });
  expect(await pushCounted(old.relay, NOTES, notesOf('b'))).toEqual({ seq: 10, repeated: 5 });
  expect(await postAgain(next.ingest, 'a')).toEqual({ duplicate: true });
  expect(await postAgain(old.ingest, 'b')).toEqual({ duplicate: true });
  await write(old, 'c');
  await write(next, 'd');
  const content = await expectRounds(old, [...'abcd']);
  expect(await expectRounds(next, [...'abcd'])).toEqual(content);
  expect(content).toMatchObject({ notes: { epoch: 1 }, events: { epoch: 1 } });
  expect(await tidemark(current, env, 'log', 'verify', '--views')).toContain('ops: 28,');

  expect(await erase(next.relay, EVENTS)).toMatchObject({ erased: 8 });
  expect(await opsOf(old.relay, EVENTS)).toEqual([]);
  expect(await postAgain(old.ingest, 'a')).toEqual({ ok: true });
  await untilDrained(old.relay);
  expect(await opsOf(next.relay, EVENTS)).toMatchObject([{ targetId: 'a' }]);
}
