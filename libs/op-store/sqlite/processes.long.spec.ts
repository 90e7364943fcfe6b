import { AcknowledgedOps, killWriters, writeBeside } from '../testing/processes.ts';
import { packedOpsIn, useTinyPacks } from '../testing/sqlite/formats.ts';
import { Scratch } from '../testing/sqlite/scratch.ts';

jest.setTimeout(1_800_000);

let scratch: Scratch;
beforeEach(() => (scratch = new Scratch()));
afterEach(() => scratch.remove());

it('RLY-6, RLY-18: a process that is killed 200 times while another writes loses no acknowledged op', async () => {
  const [answered, beside] = [new AcknowledgedOps(), new AcknowledgedOps()];
  await useTinyPacks(scratch.file);
  const other = writeBeside(scratch.shared(), beside);
  await killWriters(scratch.shared(), 200, answered);
  await other.stop();
  expect(beside.count).toBeGreaterThan(1000);
  expect(packedOpsIn(scratch.file)).toBeGreaterThan(1000);
  await beside.verify(scratch.shared());
});
