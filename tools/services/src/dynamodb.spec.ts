import { tmpdir } from 'node:os';
import { dynamodbFolder } from './dynamodb.ts';
import { SmallDisk } from './small-disk.ts';

test.each([
  [64, 'the temporary folder'],
  [2048, 'memory'],
])('with %i MiB of shared memory, the emulator keeps its data in %s', async (mib, place) => {
  const memory = SmallDisk.mount('the folder of the emulator', mib);
  if (memory === null) return;
  try {
    expect(await dynamodbFolder(memory.folder)).toBe(place === 'memory' ? memory.folder : tmpdir());
  } finally {
    memory.remove();
  }
});
