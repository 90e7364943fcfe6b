import { spawnSync } from 'node:child_process';
import { chownSync, closeSync, mkdtempSync, openSync, rmSync, writeSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { skipped } from './skipped.ts';

/** A disk of its own of so many MiB; null where none may be mounted. */
export class SmallDisk {
  readonly folder: string;

  private constructor(folder: string) {
    this.folder = folder;
  }

  static mount(title: string, mib: number): SmallDisk | null {
    const folder = mkdtempSync(path.join(tmpdir(), 'tidemark-disk-'));
    const mounted = spawnSync('mount', ['-t', 'tmpfs', '-o', `size=${mib}m`, 'tmpfs', folder]).status === 0;
    if (mounted) {
      // The servers of tests run as this user, where they may not run as root.
      const [uid, gid] = ['-u', '-g'].map((flag) =>
        Number(spawnSync('id', [flag, 'nobody'], { encoding: 'utf8' }).stdout),
      );
      if (process.getuid?.() === 0) chownSync(folder, uid!, gid!);
      return new SmallDisk(folder);
    }
    rmSync(folder, { recursive: true });
    skipped(title, 'no right to mount a small disk');
    return null;
  }

  /** Takes space away until it is given back: so many MiB, or all that is left. */
  fill(mib = Infinity): void {
    const file = openSync(path.join(this.folder, 'ballast'), 'w');
    try {
      for (let written = 0; written < mib; written++) writeSync(file, Buffer.alloc(1 << 20));
    } catch (thrown) {
      if ((thrown as NodeJS.ErrnoException).code !== 'ENOSPC') throw thrown;
    } finally {
      closeSync(file);
    }
  }

  free(): void {
    rmSync(path.join(this.folder, 'ballast'));
  }

  remove(): void {
    spawnSync('umount', ['--lazy', this.folder]);
    rmSync(this.folder, { recursive: true, force: true });
  }
}
