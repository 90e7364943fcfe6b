import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, renameSync, rmSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { until } from '@tidemark/kernel/testing';

/** Columns of a block device's `stat` file. */
const WRITES = 4;
const IN_FLIGHT = 8;

const run = (program: string, ...args: string[]): string =>
  execFileSync(program, args, { encoding: 'utf8', stdio: 'pipe' }).trim();

/**
 * A file system on a loop device over a new temporary file. What is not synced stays in that file system's page cache,
 * so a copy of the file is the disk after a power cut.
 */
export class LoopDisk {
  readonly #folder: string = mkdtempSync(path.join(os.tmpdir(), 'tidemark-disk-'));
  readonly #image: string = path.join(this.#folder, 'image');
  readonly mountPoint: string = path.join(this.#folder, 'mounted');
  #isMounted = false;

  /** Returns the reason if this machine cannot mount one. */
  static create(): LoopDisk | string {
    if (process.getuid?.() !== 0) return 'only root can mount a loop device';
    const disk = new LoopDisk();
    try {
      mkdirSync(disk.mountPoint);
      run('truncate', '--size=400M', disk.#image);
      run('mkfs.ext4', '-q', '-b', '4096', '-E', 'lazy_itable_init=0,lazy_journal_init=0', disk.#image);
      disk.#mount();
      return disk;
    } catch (error) {
      disk.remove();
      return `no loop device can be mounted: ${String(error)}`;
    }
  }

  sync(): void {
    run('sync', '--file-system', this.mountPoint);
  }

  /** Drops everything that has not reached the disk. Kill the processes that use it first. */
  async cutPower(): Promise<void> {
    const copy = `${this.#image}.cut`;
    // A copy shows one moment only if the kernel wrote nothing meanwhile.
    await until(() => {
      const before = this.#countWrites();
      run('cp', '--sparse=always', this.#image, copy);
      return before !== null && before === this.#countWrites();
    });
    this.#unmount();
    renameSync(copy, this.#image);
    this.#mount();
  }

  remove(): void {
    if (this.#isMounted) this.#unmount('--lazy');
    rmSync(this.#folder, { recursive: true });
  }

  /** Returns null while a request is in flight. */
  #countWrites(): string | null {
    const device = path.basename(run('findmnt', '--noheadings', '--output=SOURCE', this.mountPoint));
    const columns = readFileSync(`/sys/block/${device}/stat`, 'utf8').trim().split(/\s+/);
    return columns[IN_FLIGHT] === '0' ? columns[WRITES]! : null;
  }

  /** The long commit interval keeps the journal from making up for a missing fsync. */
  #mount(): void {
    run('mount', '-o', 'loop,commit=600', this.#image, this.mountPoint);
    this.#isMounted = true;
  }

  #unmount(...flags: string[]): void {
    run('umount', ...flags, this.mountPoint);
    this.#isMounted = false;
  }
}
