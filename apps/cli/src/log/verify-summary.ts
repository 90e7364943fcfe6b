import { complain, EXIT, messageOf, say, sayJson } from '../kit/terminal.ts';

/** The exit code of `verify` and `doctor` if they found nothing wrong, but could not look at everything. */
export const NOT_CHECKED = 2;

/** Prints and counts what is wrong or was not checked. */
export class Summary {
  readonly counts = { streams: 0, ops: 0, watermarks: 0, findings: 0, not_checked: 0, skipped: 0, repaired: 0 };
  readonly #json: boolean;

  constructor(json: boolean) {
    this.#json = json;
  }

  found(problem: string, at?: { readonly stream: string; readonly seq: bigint }): void {
    this.counts.findings++;
    if (this.#json) sayJson({ ...at, problem });
    else say(at ? `${at.stream}  seq ${at.seq}: ${problem}` : problem);
  }

  notChecked(what: string, reason: unknown): undefined {
    this.counts.not_checked++;
    complain(`${what}  not checked: ${messageOf(reason)}`);
  }

  /** Prints the counts, and returns the exit code. */
  end(): number {
    const { counts } = this;
    const named = Object.entries(counts).map(([name, count]) => `${name.replace('_', ' ')}: ${count}`);
    if (this.#json) sayJson(counts);
    else say(named.join(', '));
    if (counts.findings > counts.repaired) return EXIT.failed;
    return counts.not_checked > 0 ? NOT_CHECKED : EXIT.ok;
  }
}
