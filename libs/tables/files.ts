// Reads the folder. The flows import only index.ts, which loads neither the file system nor the schemas.
export * from './folder-tables.ts';
export * from './settings-folder.ts';
export { LENIENT_RULES, type TableFile } from './table-file.ts';
export * from './tenant-settings.ts';
export { parseArrival } from './void-members.ts';
