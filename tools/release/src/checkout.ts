import { execFileSync } from 'node:child_process';
import { readFileSync } from 'node:fs';
import path from 'node:path';

export const RECORD_FILE = 'tools/release/record.json';

/** The working tree that is released, and its git repository. */
export class Checkout {
  readonly root: string;

  constructor(root: string) {
    this.root = root;
  }

  get version(): string {
    return (JSON.parse(this.read('package.json')) as { version: string }).version;
  }

  read(file: string): string {
    return readFileSync(path.join(this.root, file), 'utf8');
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

  /** The mode and hash of each committed file except the record, by path. */
  tree(): Map<string, string> {
    const entries = this.#list('ls-tree', '-r', 'HEAD').map((entry) => entry.split('\t') as [string, string]);
    return new Map(entries.filter(([, file]) => file !== RECORD_FILE).map(([blob, file]) => [file, blob]));
  }

  /** The files with changes that are not committed, except the record. */
  changed(): string[] {
    return this.#changed().filter((file) => !file.startsWith(RECORD_FILE));
  }

  /** Does nothing if none of the files has changed. */
  commit(message: string, files: readonly string[]): void {
    const changed = this.#changed().filter((file) => files.includes(file));
    if (changed.length === 0) return;
    this.#git('add', '--', ...changed);
    this.#git('commit', '--quiet', '--message', message, '--', ...changed);
  }

  /** False if git knows no name and email address. */
  canCommit(): boolean {
    try {
      return this.#git('var', 'GIT_COMMITTER_IDENT') !== '';
    } catch {
      return false;
    }
  }

  #changed(): string[] {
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
