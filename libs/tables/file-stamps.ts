import fs, { type BigIntStats } from 'node:fs';

/** ext4, XFS, Btrfs, ZFS, tmpfs and overlayfs on Linux. Others, such as NFS, may serve `stat` from a cache. */
const LOCAL_TYPES = [0xef53, 0x58465342, 0x9123683e, 0x2fc12fc1, 0x01021994, 0x794c7630];
/** Two changes within this time may get the same ctime. */
const CTIME_RESOLUTION_MS = 2000;

export type Stat = (path: string) => Promise<BigIntStats>;

/** Inode numbers have 64 bits, and overlayfs uses the highest of them. */
export const statExactly: Stat = (path) => fs.promises.stat(path, { bigint: true });

/** Returns the device of a folder, or null unless `stat` is known to show every change on it at once. */
export async function localDevice(folder: string): Promise<bigint | null> {
  try {
    const { type } = await fs.promises.statfs(folder);
    return LOCAL_TYPES.includes(type) ? (await statExactly(folder)).dev : null;
  } catch {
    return null;
  }
}

/** The inodes and ctimes of files and folders before they were read. Checking these costs less than another read. */
export class FileStamps {
  readonly #device: bigint;
  readonly #readAtMs: number;
  readonly #stamps = new Map<string, Pick<BigIntStats, 'ino' | 'ctimeNs'>>();
  #areReliable = true;

  /** `device` is a result of `localDevice`. `readAtMs` is the wall clock's time before the first read. */
  constructor(device: bigint, readAtMs: number) {
    this.#device = device;
    this.#readAtMs = readAtMs;
  }

  get paths(): Iterable<string> {
    return this.#stamps.keys();
  }

  /** Records the stamp of a path, following links. Call it before you read the path. */
  readonly stat: Stat = async (path) => {
    const stats = await statExactly(path);
    const isRecent = stats.ctimeMs >= this.#readAtMs - CTIME_RESOLUTION_MS;
    if (isRecent || stats.dev !== this.#device) this.#areReliable = false;
    this.#stamps.set(path, { ino: stats.ino, ctimeNs: stats.ctimeNs });
    return stats;
  };

  /**
   * Returns false if a recorded path may have changed. It is synchronous, because on a local file system a call through
   * the thread pool costs several times as much as `stat` itself.
   */
  areCurrent(): boolean {
    if (!this.#areReliable) return false;
    try {
      return [...this.#stamps].every(([path, { ino, ctimeNs }]) => {
        const now = fs.statSync(path, { bigint: true });
        return now.dev === this.#device && now.ino === ino && now.ctimeNs === ctimeNs;
      });
    } catch {
      return false;
    }
  }
}
