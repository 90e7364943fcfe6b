import { statSync } from 'node:fs';
import path from 'node:path';
import { Fault } from '@tidemark/kernel';
import { mapError } from './errors.ts';

/**
 * Returns a function that throws `unavailable` once `file`, which the caller has just opened, is no longer at its path.
 * SQLite would go on writing to the deleted file, and all of that is gone when the file is closed.
 */
export function prepareFileCheck(file: string): () => void {
  const opened = inodeOf(file);
  return () => {
    if (inodeOf(file) === opened) return;
    const summary = `${path.basename(file)} was deleted or replaced while in use: restart all services`;
    throw new Fault('unavailable', summary, { summary });
  };
}

function inodeOf(file: string): bigint | undefined {
  try {
    return statSync(file, { bigint: true, throwIfNoEntry: false })?.ino;
  } catch (thrown) {
    throw mapError(thrown, file);
  }
}
