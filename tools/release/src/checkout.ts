import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import path from 'node:path';

/** The working tree that is released, and its git repository. */
export class Checkout {
  readonly root: string;

  constructor(root: string) {
    this.root = root;
  }

  get version(): string {
    return (JSON.parse(readFileSync(path.join(this.root, 'package.json'), 'utf8')) as { version: string }).version;
  }

  head(): string {
    return this.#git('rev-parse', 'HEAD').trim();
  }

  /** Also those that are not committed yet. */
  files(): string[] {
    const deleted = new Set(this.#list('ls-files', '--deleted'));
    const files = this.#list('ls-files', '--cached', '--others', '--exclude-standard');
    return files.filter((file) => !deleted.has(file)).sort();
  }

  /** The files with changes that are not committed. */
  changed(): string[] {
    return this.#list('status', '--porcelain', '--no-renames', '--untracked-files=all').map((line) => line.slice(3));
  }

  #list(command: string, ...args: string[]): string[] {
    const output = this.#git(command, '-z', ...args);
    return output.split('\0').filter(Boolean);
  }

  #git(...args: string[]): string {
    return execFileSync('git', args, { cwd: this.root, encoding: 'utf8', maxBuffer: Infinity, stdio: 'pipe' });
  }
}
