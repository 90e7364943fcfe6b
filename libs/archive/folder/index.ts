import { hash } from 'node:crypto';
import { createReadStream } from 'node:fs';
import { link, mkdir, readdir, readFile, rename, rm, stat, writeFile } from 'node:fs/promises';
import path from 'node:path';
import { Fault, type Random } from '@tidemark/kernel';
import { syncFolder } from '@tidemark/kernel/files';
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
  const newSuffix = () => `.${Buffer.from(random.bytes(8)).toString('hex')}.unfinished`;
  return {
    where,
    put: (name, bytes) => write(at(name), at(name) + newSuffix(), bytes, rename).catch(fail),
    create(name, bytes) {
      const hidden = hiddenPrefix(path.dirname(name)) + path.basename(name) + newSuffix();
      return create(at(name), at(hidden), bytes).catch(fail);
    },
    async unfinished(name) {
      const isOwn = (file: string) => file.startsWith(hiddenPrefix(name));
      const outside = (await list('.', false)).filter(isOwn);
      const inside = (await list(name, false)).filter(isOwn);
      return [...outside, ...inside.map((file) => `${name}/${file}`)];
    },
    tail: (name, length) => tail(at(name), length).catch(orNull),
    get: (name) => readFile(at(name)).catch(orNull),
    files: (name) => list(name, false),
    folders: () => list('.', true),
    async remove(name) {
      await rm(at(name)).catch(orNull);
      await syncFolder(path.dirname(at(name))).catch(orNull);
    },
    close: async () => {},
  };
}

type Publish<T> = (unfinished: string, file: string) => Promise<T>;

/** Most readers of data sets skip names with a leading dot. The folder's own name could make the name too long. */
const hiddenPrefix = (folder: string): string => `.${hash('sha256', folder).slice(0, 16)}.`;

async function create(file: string, unfinished: string, bytes: Uint8Array): Promise<boolean> {
  try {
    return await write(file, unfinished, bytes, linkIfAbsent);
  } catch (error) {
    // The file's folder may be on another disk than the top, or the only one that this user can write to.
    if (!['EXDEV', 'EACCES', 'EROFS', 'ENOSPC'].includes((error as NodeJS.ErrnoException).code ?? '')) throw error;
    return write(file, path.join(path.dirname(file), path.basename(unfinished)), bytes, linkIfAbsent);
  }
}

async function write<T>(file: string, unfinished: string, bytes: Uint8Array, publish: Publish<T>): Promise<T> {
  // On Windows mkdir returns a path in this form, and the loop below compares the two.
  const folder = path.toNamespacedPath(path.dirname(file));
  // Another process may have made the folder and died before it synced its parent.
  const created = (await mkdir(folder, { recursive: true })) ?? folder;
  const top = path.dirname(path.toNamespacedPath(created));
  let result: T;
  try {
    await writeFile(unfinished, bytes, { flush: true });
    result = await publish(unfinished, file);
  } finally {
    await rm(unfinished, { force: true });
  }
  for (let inner = folder; inner !== top; inner = path.dirname(inner)) await syncFolder(inner);
  await syncFolder(top);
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
