import { mkdirSync, mkdtempSync, readdirSync, rmSync, symlinkSync, watch, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { SeededRandom, until } from '@tidemark/kernel/testing';
import { SmallDisk } from '@tidemark/tools-services/testing';
import { archiveConformance } from '../testing/index.ts';
import { connectFolderArchive } from './index.ts';

const scratch = mkdtempSync(path.join(tmpdir(), 'tidemark-archive-'));
afterAll(() => rmSync(scratch, { recursive: true }));

const open = (folder: string) =>
  connectFolderArchive({ folder: path.resolve(scratch, folder), random: new SeededRandom(1) });

archiveConformance.forEach(({ title, run }, nth) => test(title, () => run(open(`${nth}/new`))));

test('a folder that cannot be used is not taken for an empty one', async () => {
  writeFileSync(path.join(scratch, 'file'), '');
  await expect(open('file').get('a')).rejects.toMatchObject({
    code: 'unavailable',
    message: expect.stringContaining(scratch),
  });
});

test('a full disk is named, and leaves the old file and no other', async () => {
  const disk = SmallDisk.mount('a full archive', 1);
  if (disk === null) return;
  try {
    const archive = open(disk.folder);
    await archive.put('a/1', Buffer.from('old'));
    await expect(archive.put('a/1', Buffer.alloc(2 << 20))).rejects.toMatchObject({ code: 'disk_full' });
    expect([await archive.files('a'), String(await archive.get('a/1'))]).toEqual([['1'], 'old']);
  } finally {
    disk.remove();
  }
});

test('no other name ever appears in the folder of a created file', async () => {
  const folder = path.join(scratch, 'watched/a');
  mkdirSync(folder, { recursive: true });
  const seen = new Set<string | null>();
  const watcher = watch(folder, (_, name) => seen.add(name));
  try {
    await open('watched').create('a/1', Buffer.from('new'));
    await until(() => seen.has('1'));
  } finally {
    watcher.close();
  }
  expect([...seen]).toEqual(['1']);
  expect(readdirSync(path.dirname(folder))).toEqual(['a']);
});

test('a file can be created in a folder that is on another disk', async () => {
  const disk = SmallDisk.mount('a folder on another disk', 1);
  if (disk === null) return;
  try {
    mkdirSync(path.join(scratch, 'linked'));
    symlinkSync(disk.folder, path.join(scratch, 'linked/a'));
    const archive = open('linked');
    expect(await archive.create('a/1', Buffer.from('new'))).toBe(true);
    expect(await archive.files('a')).toEqual(['1']);
    expect(await archive.unfinished('a')).toEqual([]);
  } finally {
    disk.remove();
  }
});
