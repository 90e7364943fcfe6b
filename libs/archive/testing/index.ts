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
      equal((await archive.files('.')).join(), 'top');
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
  {
    title: 'one of several writers creates a file, and its bytes stay',
    kills: 'creates-twice',
    async run(archive) {
      const name = '0.a%2Fb~1of2/1';
      const created = await Promise.all([0, 1, 2, 3].map((nth) => archive.create(name, Buffer.from([nth]))));
      equal(created.filter(Boolean).length, 1);
      equal(await archive.create(name, BYTES), false);
      equal((await archive.get(name))?.join(), String(created.indexOf(true)));
      equal((await archive.files('0.a%2Fb~1of2')).join(), '1');
    },
  },
  {
    title: 'the end of a file can be read alone',
    kills: 'reads-everything',
    async run(archive) {
      await archive.put('a/1', BYTES);
      await archive.put('a/empty', Buffer.alloc(0));
      equal((await archive.tail('a/1', 2))?.join(), '255,10');
      ok((await archive.tail('a/1', 99))?.equals(BYTES));
      equal((await archive.tail('a/empty', 2))?.length, 0);
      equal(await archive.tail('a/none', 2), null);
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
  'creates-twice': class extends MemoryArchive {
    override async create(name: string, bytes: Uint8Array): Promise<boolean> {
      await this.put(name, bytes);
      return true;
    }
  },
  'reads-everything': class extends MemoryArchive {
    override tail(name: string): Promise<Buffer | null> {
      return this.get(name);
    }
  },
  'removes-nothing': class extends MemoryArchive {
    override async remove(): Promise<void> {}
  },
};
