import { createReadStream } from 'node:fs';
import { link, mkdir, open, readdir, readFile, rename, rm, stat, writeFile } from 'node:fs/promises';
import path from 'node:path';
import { Fault, type Random } from '@tidemark/kernel';
import type { Archive } from '../port.ts';

/** An archive in a folder, which the first write creates. */
export function connectFolderArchive({
  folder,
  random,
  noun = 'archive',
}: {
  readonly folder: string;
  readonly random: Random;
  /** What messages call it. */
  readonly noun?: string | undefined;
}): Archive {
  const where = `the ${noun} ${folder}`;
  const at = (name: string) => path.resolve(folder, name);
  const fail = (cause: NodeJS.ErrnoException): never => {
    if (cause.code === 'ENOSPC' || cause.code === 'EDQUOT')
      throw new Fault('disk_full', `${where} is full: free some space there`, { cause });
    throw new Fault('unavailable', `${where} cannot be used (${cause.message})`, { cause });
  };
  const orNull = (thrown: NodeJS.ErrnoException) => (thrown.code === 'ENOENT' ? null : fail(thrown));
  const list = async (name: string, wantsFolders: boolean) => {
    const entries = (await readdir(at(name), { withFileTypes: true }).catch(orNull)) ?? [];
    return entries.flatMap((entry) => (entry.isDirectory() === wantsFolders ? [entry.name] : [])).sort();
  };
  return {
    where,
    put: (name, bytes) => write(at(name), bytes, random, rename).catch(fail),
    create: (name, bytes) => write(at(name), bytes, random, linkIfAbsent).catch(fail),
    tail: (name, length) => tail(at(name), length).catch(orNull),
    get: (name) => readFile(at(name)).catch(orNull),
    files: (name) => list(name, false),
    folders: () => list('.', true),
    async remove(name) {
      await rm(at(name)).catch(orNull);
      await sync(path.dirname(at(name))).catch(orNull);
    },
    close: async () => {},
  };
}

type Publish<T> = (unfinished: string, file: string) => Promise<T>;

async function write<T>(file: string, bytes: Uint8Array, random: Random, publish: Publish<T>): Promise<T> {
  const folder = path.dirname(file);
  // Another process may have made the folder and died before it synced its parent.
  const top = path.dirname((await mkdir(folder, { recursive: true })) ?? folder);
  const unfinished = `${file}.${Buffer.from(random.bytes(8)).toString('hex')}.unfinished`;
  let result: T;
  try {
    await writeFile(unfinished, bytes, { flush: true });
    result = await publish(unfinished, file);
  } finally {
    await rm(unfinished, { force: true });
  }
  for (let inner = folder; inner !== top; inner = path.dirname(inner)) await sync(inner);
  await sync(top);
  return result;
}

/** ENOENT means that another process has cleaned up the unfinished file. */
const linkIfAbsent: Publish<boolean> = (unfinished, file) =>
  link(unfinished, file).then(
    () => true,
    (error: NodeJS.ErrnoException) =>
      error.code === 'EEXIST' || error.code === 'ENOENT' ? false : Promise.reject(error),
  );

async function tail(file: string, length: number): Promise<Buffer> {
  const start = Math.max(0, (await stat(file)).size - length);
  return Buffer.concat(await createReadStream(file, { start }).toArray());
}

async function sync(folder: string): Promise<void> {
  const handle = await open(folder, 'r');
  await handle.sync().finally(() => handle.close());
}
