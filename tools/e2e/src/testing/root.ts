import path from 'node:path';

/** The folder of this checkout. */
export const root: string = path.resolve(import.meta.dirname, '../../../..');
