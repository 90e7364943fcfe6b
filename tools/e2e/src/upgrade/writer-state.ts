import { type Op, connectRelay, isLater, writer } from '@tidemark/libs-client/plain';
import { start } from '../testing/lifetime-drill.ts';
import { newFolder } from '../testing/lifetime-places.ts';
import { runWithClient } from '../testing/release.ts';

/** Leaves a state with an op that is pushed, one whose push got no answer, and three that were never sent. */
const RELEASED_WRITER = `
  import { connectRelay, writer } from './client/plain.js';
  const relay = connectRelay({ url: process.argv[1] });
  const me = writer({ author: 'mira' });
  me.pending(0);
  const ops = [me.set('note', 'a', 'title', 'pushed')];
  await me.push(relay, 's');
  ops.push(me.set('note', 'b', 'title', 'not answered'));
  await relay.push('s', me.unpushed);
  me.saw([{ lamport: '9007199254740993' }]);
  ops.push(me.set('note', 'c', 'tags', ['Grüße 🌊', 1]), me.setText('note', 'c', 'text', null), me.delete('note', 'a'));
  console.log(JSON.stringify({ state: me.state, ops }));
  await me.push(connectRelay({ url: process.argv[2] }), 's');`;

/** This client pushes the ops that the writer of a release has left in its state, each once. */
export async function handOverWriterState(released: string): Promise<void> {
  const startRelay = () => start('relay', { TIDEMARK_DATA: newFolder(), RELAY_ADDR: '127.0.0.1:0' });
  const [{ url }, other] = await Promise.all([startRelay(), startRelay()]);
  const printed = await runWithClient(released, RELEASED_WRITER, url, other.url);
  const { state, ops } = JSON.parse(printed) as { state: Record<string, string>; ops: Op[] };
  const relay = connectRelay({ url });
  const me = writer({ state, stream: 's' });
  expect(me.unpushed).toEqual(ops.slice(1));
  expect(me.pending(0)).toEqual(ops);
  expect(await me.push(relay, 's')).toEqual({ stored: 4, repeated: 1, highestSeq: 5, refused: [], error: null });
  expect(await writer({ state }).push(relay, 's')).toMatchObject({ stored: 0, error: null });
  // Since 0.2.0 a writer renumbers ops that are far ahead, so compare with what the release sent to the other relay.
  const sent = (await connectRelay({ url: other.url }).pull('s', 0)).ops;
  expect((await relay.pull('s', 0)).ops).toEqual([ops[0], ...sent]);
  expect(me.pending(5)).toEqual([]);
  expect(isLater(me.set('note', 'a', 'title', 'again'), sent.at(-1)!)).toBe(true);
}
