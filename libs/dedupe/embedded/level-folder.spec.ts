import { readdirSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { Fault } from '@tidemark/kernel';
import { SpecFolder } from '../testing/embedded/store.ts';
import { mapError } from './level-folder.ts';

describe('mapError', () => {
  test.each([
    ['LEVEL_IO_ERROR', 'IO error: 3.log: No space left on device', 'disk_full'],
    ['LEVEL_IO_ERROR', 'IO error: 3.log: Disk quota exceeded', 'disk_full'],
    ['LEVEL_IO_ERROR', 'IO error: 3.log: File too large', 'disk_full'],
    ['ENOSPC', 'ENOSPC: no space left on device, mkdir', 'disk_full'],
    ['LEVEL_IO_ERROR', 'IO error: 3.log: Input/output error', 'unavailable'],
    ['EMFILE', 'EMFILE: too many open files', 'unavailable'],
    ['LEVEL_DATABASE_NOT_OPEN', 'Database is not open', 'unavailable'],
    ['LEVEL_LOCKED', 'IO error: lock LOCK: already held by process', 'misconfigured'],
    ['LEVEL_IO_ERROR', 'IO error: LOCK: Permission denied', 'misconfigured'],
    ['EROFS', 'EROFS: read-only file system, mkdir', 'misconfigured'],
    ['LEVEL_CORRUPTION', 'Corruption: bad block', 'corrupt'],
    ['ERR_INVALID_ARG_TYPE', 'The argument must be a string', 'internal'],
    ['', 'cannot read properties of undefined', 'internal'],
  ])('OPS-6: %s, %s is %s', (code, message, faultCode) => {
    const thrown = Object.assign(new Error(message), { code });
    expect(mapError(thrown, '/data')).toMatchObject({ code: faultCode, outcome: 'not-done', cause: thrown });
  });

  test('OPS-6: the message is that of the last cause, the outcome is the given one, and a fault is returned as it is', () => {
    const cause = Object.assign(new Error('IO error: No space left on device'), { code: 'LEVEL_IO_ERROR' });
    const outer = Object.assign(new Error('Database failed to open', { cause }), { code: 'LEVEL_DATABASE_NOT_OPEN' });
    expect(mapError(outer, '/data', 'unknown')).toMatchObject({
      code: 'disk_full',
      outcome: 'unknown',
      message: 'dedupe store /data: IO error: No space left on device',
    });
    const fault = new Fault('deadline', 'late');
    expect(mapError(fault, '/data')).toBe(fault);
  });
});

test.each<[string, string, (file: string) => void]>([
  ['CURRENT', 'has zeros', (file) => writeFileSync(file, Buffer.alloc(16))],
  ['MANIFEST', 'is empty', truncateSync],
  ['MANIFEST', 'is missing', rmSync],
  ['.ldb', 'is empty', truncateSync],
  ['.ldb', 'is missing', rmSync],
])('if the file %s %s, the start says to move the folder aside', async (part, _how, damage) => {
  const folder = await SpecFolder.make();
  try {
    await (await folder.reopen()).close();
    for (const name of readdirSync(folder.path)) if (name.includes(part)) damage(path.join(folder.path, name));
    const message = expect.stringMatching(/move this folder aside.*"retention"/);
    await expect(folder.open()).rejects.toMatchObject({ code: 'corrupt', message });
  } finally {
    await folder.end();
  }
});
