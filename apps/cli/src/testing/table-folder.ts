import { mkdtempSync, rmSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { type TablePlace, writeTable } from '../kit/table-files.ts';
import { type Printed, printedBy } from './printed.ts';

/** The commands must not find the services of a developer's `npm start`. */
const NO_SERVICES = { RELAY_ADDR: '127.0.0.1:1', FOLD_ADDR: '127.0.0.1:1' };

/** Creates a folder with the empty table `calls`, and points the commands at it. Undo that with `removeTableFolder`. */
export function createTableFolder(): TablePlace {
  const place = { folder: mkdtempSync(path.join(os.tmpdir(), 'tidemark-table-')), tenant: '0', table: 'calls' };
  jest.replaceProperty(process, 'env', { ...process.env, ...NO_SERVICES, TIDEMARK_TABLES_DIR: place.folder });
  writeTable(place, {});
  return place;
}

export function removeTableFolder(place: TablePlace): void {
  jest.restoreAllMocks();
  rmSync(place.folder, { recursive: true });
}

/** Runs `tidemark table` with the words of `line`. */
export function table(line: string): Promise<Printed> {
  return printedBy(['table', ...line.split(' ')]);
}
