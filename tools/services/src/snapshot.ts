import { cp, mkdtemp, rm } from 'node:fs/promises';
import path from 'node:path';
import type { Server } from './server.ts';

/** Copies a folder of the server during a restart. The returned function restarts the server on that copy. */
export async function snapshotOf(server: Server, name: string): Promise<() => Promise<void>> {
  const [data, copy] = [path.join(server.folder, name), await mkdtemp(path.join(server.folder, 'snapshot-'))];
  const replace = async (from: string, to: string): Promise<void> => {
    await server.shutDown();
    await rm(to, { recursive: true });
    await cp(from, to, { recursive: true });
    await server.restart();
  };
  await replace(data, copy);
  return () => replace(copy, data);
}
