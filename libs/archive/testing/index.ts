import { equal, ok } from 'node:assert/strict';
import type { ConformanceCase } from '@tidemark/kernel/testing';
import { MemoryArchive } from './memory.ts';
import type { Archive } from '../port.ts';

export { MemoryArchive };

const BYTES = Buffer.from([0x1f, 0x8b, 0, 0xff, 10]);

/** What every archive does. */
export const archiveConformance: readonly ConformanceCase<Archive>[] = [
  {
    title: 'a file comes back to the byte, and a second put replaces it',
    kills: 'keeps-the-first',
    async run(archive) {
      for (const name of ['top.json', 'a/1.ndjson.gz']) {
        equal(await archive.get(name), null);
        await archive.put(name, Buffer.from('a longer text'));
        await Promise.all([archive.put(name, BYTES), archive.put(name, BYTES)]);
        ok((await archive.get(name))?.equals(BYTES));
      }
    },
  },
  {
    title: 'folders and their files are listed in order',
    kills: 'lists-backwards',
    async run(archive) {
      equal((await archive.folders()).length, 0);
      for (const name of ['ab/3', 'a/2', 'a/1', 'top']) await archive.put(name, BYTES);
      equal((await archive.folders()).join(), 'a,ab');
      equal((await archive.files('a')).join(), '1,2');
      equal((await archive.files('none')).length, 0);
    },
  },
  {
    title: 'a removed file is gone, and can be removed again',
    kills: 'removes-nothing',
    async run(archive) {
      for (const name of ['a/1', 'a/12']) await archive.put(name, BYTES);
      for (const name of ['a/1', 'a/1', 'none/1']) await archive.remove(name);
      equal((await archive.files('a')).join(), '12');
    },
  },
];

export const archiveMutants: Readonly<Record<string, typeof MemoryArchive>> = {
  'keeps-the-first': class extends MemoryArchive {
    override async put(name: string, bytes: Uint8Array): Promise<void> {
      if (!this.stored.has(name)) await super.put(name, bytes);
    }
  },
  'lists-backwards': class extends MemoryArchive {
    override async files(folder: string): Promise<string[]> {
      return (await super.files(folder)).reverse();
    }
  },
  'removes-nothing': class extends MemoryArchive {
    override async remove(): Promise<void> {}
  },
};
