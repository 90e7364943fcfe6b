import { Fault } from '@tidemark/kernel';
import { fileOf } from '../read/segment.ts';
import { wholeLog } from '../read/whole-log.ts';
import { Rig } from '../testing/rig.ts';
import { sqlitePlace } from '../testing/sqlite-place.ts';
import { eventLogs } from './event-logs.ts';
import { Timelines } from './timelines.ts';

/** A log whose first two segments, of 4 ops each, are only in the archive. */
async function archivedLog() {
  const rig = await new Rig(sqlitePlace()).open();
  await rig.push(20);
  for (let run = 0; run < 3; run++) await rig.retain({ ops: 1, ['then' as string]: 'archive' });
  expect(await rig.floor()).toBeGreaterThanOrEqual(8n);
  const { eventLog } = eventLogs(rig.parts, wholeLog(rig.parts), new Timelines(rig.parts));
  const firstFile = fileOf('s', (await rig.parts.lifetime.segmentAbove('s', 0n))!);
  return { archive: rig.archive, eventLog, firstFile };
}

const seqsOf = (ops: readonly { seq: bigint }[]): bigint[] => ops.map(({ seq }) => seq);

test('ING-15: only the reading of originals waits for an unreachable archive', async () => {
  const { archive, eventLog } = await archivedLog();
  const failing = jest.spyOn(archive, 'get').mockRejectedValue(new Fault('unavailable', 'no connection'));
  expect(seqsOf(await eventLog.readAhead('s', 0n, 2))).not.toContain(1n);
  await expect(eventLog.readOriginals('s', 0n, 2)).rejects.toMatchObject({ code: 'unavailable' });
  failing.mockRestore();
  expect(seqsOf(await eventLog.readOriginals('s', 0n, 2))).toEqual([1n, 2n]);
});

test.each(['missing', 'cold'])('ING-15: the originals after a %s segment are still read', async (state) => {
  const { archive, eventLog, firstFile } = await archivedLog();
  if (state === 'cold') archive.cold.add(firstFile);
  else archive.stored.delete(firstFile);
  expect(await eventLog.readOriginals('s', 0n, 3)).toEqual([]);
  expect(seqsOf(await eventLog.readOriginals('s', 0n, 6))).toEqual([5n, 6n]);
});
