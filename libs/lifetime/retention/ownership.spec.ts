import { Fault } from '@tidemark/kernel';
import { Rig } from '../testing/rig.ts';
import { sqlitePlace } from '../testing/sqlite-place.ts';
import { claimArchive, MARKER, readMarker, sharedClaim, writeMarker } from './ownership.ts';

let rig: Rig;

const claim = () => claimArchive(rig.parts, rig.archive);
const logOf = async () => (await rig.parts.lifetime.log())!;

beforeEach(async () => {
  rig = await new Rig(sqlitePlace()).open();
  await rig.push(6);
  await rig.retain({});
});

test('LIF-15: the empty folder of an archive that is not mounted is not claimed', async () => {
  rig.archive.stored.clear();
  await expect(claim()).rejects.toThrow(`has no ${MARKER}`);
  expect(rig.archive.stored.size).toBe(0);
});

test('LIF-15: a claim fails if its marker cannot be written', async () => {
  jest.spyOn(rig.archive, 'put').mockRejectedValueOnce(new Fault('unavailable', 'away'));
  await expect(claim()).rejects.toThrow('away');
});

test('LIF-12: a log that finds its archive ahead begins a timeline, so that it gives no seq twice', async () => {
  const log = await logOf();
  await writeMarker(rig.archive, { ...log, run: log.run + 1 });
  await expect(claim()).rejects.toThrow('this log is a copy');
  expect((await rig.push(1, 'new'))[0]).toBeGreaterThan(7n);
});

test('LIF-15: an older archive is not claimed if another log takes it while its files are checked', async () => {
  const log = await logOf();
  await writeMarker(rig.archive, { ...log, run: log.run - 1 });
  jest.spyOn(rig.archive, 'files').mockImplementationOnce(async (folder) => {
    await writeMarker(rig.archive, { ...log, id: 'other' });
    return rig.archive.files(folder);
  });
  await expect(claim()).rejects.toThrow('belongs to another log');
  expect(await readMarker(rig.archive)).toMatchObject({ id: 'other' });
});

test('LIF-15: callers that arrive during a claim do not join it, and share the next one', async () => {
  const { run } = await logOf();
  const shared = sharedClaim(rig.parts);
  let later: Promise<void>[] = [];
  jest.spyOn(rig.archive, 'put').mockImplementationOnce((name, bytes) => {
    later = [shared(rig.archive), shared(rig.archive)];
    return rig.archive.put(name, bytes);
  });
  await shared(rig.archive);
  await Promise.all(later);
  expect(await readMarker(rig.archive)).toMatchObject({ run: run + 2 });
});
