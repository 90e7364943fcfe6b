import type { StoredMark, Views } from './port.ts';

/**
 * Saves the mark with some parts replaced, by compare-and-set. Returns the stored mark, or null if another writer came
 * first or the epoch is retired. Nothing was written then.
 */
export async function updateMark(
  views: Pick<Views, 'saveMark'>,
  stream: string,
  mark: StoredMark,
  changes: Partial<Pick<StoredMark, 'watermark' | 'revisions'>> & { readonly notes?: StoredMark['notes'] },
): Promise<StoredMark | null> {
  const { epoch, watermark, version, revisions, notes } = { ...mark, ...changes };
  const outcome = await views.saveMark(stream, epoch, watermark, version, revisions, notes);
  return outcome === 'saved' ? { epoch, watermark, version: version + 1, revisions, ...(notes && { notes }) } : null;
}
