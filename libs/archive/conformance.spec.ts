import { failedTitles, titlesNaming } from '@tidemark/kernel/testing';
import { archiveConformance, archiveMutants, MemoryArchive } from './testing/index.ts';

test.each(Object.entries({ model: MemoryArchive, ...archiveMutants }))(
  '%s fails the cases that name it',
  async (name, Model) => {
    expect(await failedTitles(archiveConformance, () => new Model())).toEqual(titlesNaming(archiveConformance, name));
  },
);
