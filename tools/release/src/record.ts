import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import path from 'node:path';

export interface Result {
  readonly key: string;
  /** The key of the code that a benchmark ran. It tells a fixed benchmark from a flaky one. */
  readonly codeKey?: string;
  readonly commit: string;
  /** `flaky`: it passed after it had failed on the same files. `partial`: it skipped tests. */
  readonly result: 'passed' | 'failed' | 'flaky' | 'partial';
  readonly seconds: number;
  readonly versions: Readonly<Record<string, string>>;
  /** Why a step is flaky or partial. A person adds this, and the step then counts as passed. */
  readonly cause?: string;
}

export type State = Result['result'] | 'pending';

/** The latest result of each step, in a file that is committed, so that any clone can continue a release. */
export class ReleaseRecord {
  readonly #file: string;
  readonly #names: readonly string[];

  /** `names` are all steps, in order. The results of others are dropped. */
  constructor(file: string, names: readonly string[]) {
    this.#file = file;
    this.#names = names;
  }

  /** It may be outdated. */
  latest(name: string): Result | undefined {
    return this.#read()[name];
  }

  state(name: string, key: string): State {
    const latest = this.latest(name);
    if (latest?.key !== key) return 'pending';
    return latest.result !== 'failed' && latest.cause?.trim() ? 'passed' : latest.result;
  }

  /** Replaces the file atomically. */
  save(name: string, run: Result): void {
    const results = this.#read();
    results[name] = resultAfter(results[name], run);
    const ordered = Object.fromEntries(this.#names.map((step) => [step, results[step]]));
    mkdirSync(path.dirname(this.#file), { recursive: true });
    writeFileSync(`${this.#file}.new`, `${JSON.stringify(ordered, null, 2)}\n`, { flush: true });
    renameSync(`${this.#file}.new`, this.#file);
  }

  /** It is not cached, because a person may add a cause while steps run. */
  #read(): Record<string, Result | undefined> {
    if (!existsSync(this.#file)) return {};
    try {
      return JSON.parse(readFileSync(this.#file, 'utf8')) as Record<string, Result>;
    } catch (cause) {
      throw new Error(`cannot read ${this.#file}: ${String(cause)}; fix it, or restore it from git`, { cause });
    }
  }
}

/** A flaky step stays so until it has a cause, because nearly every commit changes its key. */
function resultAfter(before: Result | undefined, run: Result): Result {
  if (run.result === 'failed') return run;
  const hasFailed = before?.result === 'failed' && before.key === run.key && before.codeKey === run.codeKey;
  const lacksCause = before?.result === 'flaky' && !before.cause?.trim();
  if (hasFailed || lacksCause) return { ...run, result: 'flaky', cause: '' };
  return run.result === 'partial' ? { ...run, cause: '' } : run;
}
