import { FIRST_EPOCH, NOTHING_FOLDED, NO_REVISIONS, type StoredMark } from '@tidemark/views';
import { MemoryViews } from '@tidemark/views/testing';
import { RecordTrace } from './record-trace.ts';

test('a long trace is handed over in pages, between which other work runs, without its erased records', async () => {
  const views = new MemoryViews();
  await views.saveMark('s', FIRST_EPOCH, NOTHING_FOLDED, 0, NO_REVISIONS);
  const trace = new RecordTrace(views, 's', '(emits) k');
  const records = Array.from({ length: 2500 }, (_, at) => ({ seq: BigInt(at + 1), cause: 2n ** 53n + 1n, key: 'a' }));
  for (const record of records) await trace.add(FIRST_EPOCH, { newest: record.seq, erasure: 9n }, [record]);
  const { epoch } = (await views.startBuild('s', NO_REVISIONS)) as StoredMark;
  let yields = 0;
  await trace.handOver(FIRST_EPOCH, epoch, async () => void yields++);
  // A second attempt to switch reads only what is new.
  records.push({ seq: 2501n, cause: 1n, key: 'b' });
  await trace.add(FIRST_EPOCH, { newest: 2501n }, records.slice(-1));
  await trace.handOver(FIRST_EPOCH, epoch, async () => void yields++);
  await views.switchTo('s', epoch);

  expect([yields, await trace.readEnds(epoch)]).toEqual([4, { newest: 2501n, erasure: 9n }]);
  expect((await Array.fromAsync(trace.readRecords(0n, {}))).flat()).toEqual(records.slice(9));
  expect((await views.documents('s', '(emits) k trace', null, 100)).documents).toHaveLength(14);
});
