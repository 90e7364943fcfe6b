/** The writer of this build with the services of the last release, and an older writer with these services. */
import { connectFold, connectRelay, writer } from '@tidemark/libs-client/plain';
import { LAST_RELEASE, SECOND_RELEASE } from '@tidemark/tools-services';
import { newFolder } from '../testing/lifetime-places.ts';
import { buildRelease, current, runWithClient } from '../testing/release.ts';
import { buildServices } from '../testing/service-process.ts';
import { start } from './start-build.ts';

jest.setTimeout(600_000);

const YEAR_MS = 365 * 86_400_000;
let released: string;

beforeAll(async () => {
  [released] = await Promise.all([buildRelease(LAST_RELEASE), buildServices()]);
});

async function servicesOf(build: string) {
  const settings = { TIDEMARK_DATA: newFolder() };
  const urls = [
    (await start(build, 'relay', settings)).url,
    (await start(build, 'fold-worker', settings)).url,
  ] as const;
  return { urls, relay: connectRelay({ url: urls[0] }), fold: connectFold({ url: urls[1] }) };
}

test('RLY-22: this writer corrects its clock by a released relay, and reads a deletion as null', async () => {
  const { relay, fold } = await servicesOf(released);
  const me = writer({ stream: 's', clock: { now: () => Date.now() + YEAR_MS, monotonic: () => 0 } });
  for (const id of ['kept', 'deleted']) me.set('item', id, 'title', id);
  me.delete('item', 'deleted');
  const read = { minSeq: (await me.push(relay)).highestSeq, seenBy: me };
  const kept = await fold.document('s', 'item', 'kept', read);
  expect(kept?.fields).toEqual({ title: 'kept' });
  expect(Number(kept?.lamport)).toBeLessThan(Date.now() + 1000);
  expect(await fold.document('s', 'item', 'deleted', read)).toBeNull();
});

const WRONG_WRITER = `
  import { connectFold, connectRelay, writer } from './client/plain.js';
  const [relay, fold] = [connectRelay({ url: process.argv[1] }), connectFold({ url: process.argv[2] })];
  const me = writer({ clock: { now: () => Date.now() + ${YEAR_MS}, monotonic: () => 0 } });
  me.set('item', 'salt', 'title', 'Salt');
  me.delete('other', 'gone');
  const { highestSeq: minSeq } = await me.push(relay, 's');
  console.log(await fold.document('s', 'other', 'gone', { minSeq }));`;

test('a released writer whose clock is a year ahead does not decide between writes to another document', async () => {
  const { urls, relay, fold } = await servicesOf(current);
  expect(await runWithClient(await buildRelease(SECOND_RELEASE), WRONG_WRITER, ...urls)).toBe('null');
  const page = await fold.documents('s', 'item');
  const writerAfter = (ms: number) =>
    writer({ stream: 's', clock: { now: () => Date.now() + ms, monotonic: () => 0 } });
  const [mira, jon, script] = [writerAfter(0), writerAfter(10_000), writerAfter(20_000)];
  for (const me of [mira, jon]) me.saw(page);
  for (const id of ['salt', 'yeast', 'flour']) mira.set('item', id, 'title', 'Mira');
  jon.set('item', 'flour', 'title', 'Jon');
  script.set('item', 'yeast', 'title', 'script');
  let minSeq: number | null = null;
  for (const me of [script, jon, mira]) minSeq = (await me.push(relay)).highestSeq;
  const { documents } = await fold.documents('s', 'item', { minSeq });
  const titles = Object.fromEntries(documents.map(({ id, fields }) => [id, fields.title]));
  expect(titles).toEqual({ flour: 'Jon', salt: 'Mira', yeast: 'script' });
});

test('CON-7: a relay of the last release and this one judge conditional pushes by the same head', async () => {
  const settings = { TIDEMARK_DATA: newFolder() };
  const [old, next] = [await start(released, 'relay', settings), await start(current, 'relay', settings)];
  const [older, newer] = [connectRelay({ url: old.url }), connectRelay({ url: next.url })];
  const opOf = (opId: string) => ({
    opId,
    lamport: 1,
    site: 1,
    targetKind: 'k',
    targetId: 'i',
    field: 'f',
    opType: 'set',
  });
  expect(await newer.pushIf('s', 0, [opOf('a')])).toEqual({ kind: 'pushed', highestSeq: 1, repeated: 0 });
  await older.push('s', [opOf('b')]);
  expect(await newer.pushIf('s', 1, [opOf('c')])).toEqual({ kind: 'head_differs', head: 2, floor: 0 });
  expect(await older.pushIf('s', 2, [opOf('c')])).toEqual({ kind: 'pushed', highestSeq: 3, repeated: 0 });
});
