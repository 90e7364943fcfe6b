// The `--accept` of an import and an export: a finding fails the command, unless the job names it.
import { shellOption } from '@tidemark/wire/shell';
import { usage } from './terminal.ts';

export class AcceptedFindings {
  readonly #entries: readonly string[];

  /** `known` has all valid names, if they are fixed. */
  constructor(list: string | undefined, known?: readonly string[]) {
    this.#entries = list?.split(',').map((entry) => entry.trim()) ?? [];
    const unknown = this.#entries.find((entry) => known?.includes(entry) === false);
    if (unknown !== undefined)
      throw usage(`--accept: no finding ${JSON.stringify(unknown)}; the findings are ${known?.join(', ')}`);
  }

  has(name: string): boolean {
    return this.#entries.includes(entryOf(name));
  }

  /** Returns the option that accepts these findings too. */
  suggest(...names: string[]): string {
    return shellOption('accept', [...new Set([...this.#entries, ...names.map(entryOf)])].join());
  }
}

/** A column's name may contain the list's own syntax, which is percent-encoded. */
const entryOf = (name: string): string => name.replace(/[,\p{Cc}]|^\s|\s$/gu, encodeURIComponent);
