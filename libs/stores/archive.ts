import type { Archive } from '@tidemark/archive';
import { archivePlace } from '@tidemark/service-kit/settings';
import type { StoreOptions } from './options.ts';

/** Opens the archive that TIDEMARK_ARCHIVE names. Returns null if it names none. Messages call it `noun`. */
export async function openArchive(
  settings: Parameters<typeof archivePlace>[0],
  { sleeper, random }: Pick<StoreOptions, 'sleeper' | 'random'>,
  noun?: string,
): Promise<Archive | null> {
  const place = archivePlace(settings);
  if (place === null) return null;
  switch (place.kind) {
    case 'folder': {
      const { connectFolderArchive } = await import('@tidemark/archive/folder');
      return connectFolderArchive({ ...place, random, noun });
    }
    case 's3': {
      const { connectS3Archive } = await import('@tidemark/archive/s3');
      return connectS3Archive({ ...place, sleeper, random, noun });
    }
  }
}
