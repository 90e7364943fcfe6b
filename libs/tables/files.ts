// Reads the folder. The flows import only index.ts, which loads neither the file system nor the schemas.
export * from './settings-folder.ts';
export * from './tenant-settings.ts';
