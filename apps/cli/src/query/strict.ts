import { type QueryWarning, WARNING_CAUSES } from '@tidemark/wire';
import { complain, EXIT, usage } from '../kit/terminal.ts';

/** The highest count that the user has reviewed, by cause. */
export type Accepted = ReadonlyMap<string, bigint>;

/** Parses the value of `--accept`, such as `rejects=2,undated=1`. */
export function parseAccepted(list: string | undefined): Accepted {
  const accepted = new Map<string, bigint>();
  for (const entry of list?.split(',') ?? []) {
    const [, cause, count] = /^\s*([\w-]+)=(\d+)\s*$/.exec(entry) ?? [];
    if (cause === undefined || count === undefined)
      throw usage(`--accept: expected CAUSE=COUNT, such as rejects=2, not ${JSON.stringify(entry)}`);
    if (!WARNING_CAUSES.some((known) => known === cause))
      throw usage(`--accept: no cause ${JSON.stringify(cause)}; the causes are ${WARNING_CAUSES.join(', ')}`);
    if (accepted.has(cause)) throw usage(`--accept: ${cause} is given twice`);
    accepted.set(cause, BigInt(count));
  }
  return accepted;
}

/** Prints the warnings, and returns the exit code of `--strict`. The counts of one cause add up. */
export function judge(warnings: readonly QueryWarning[], accepted: Accepted): number {
  const counts = new Map<string, bigint>();
  for (const { cause, count = 0n } of warnings) if (cause) counts.set(cause, (counts.get(cause) ?? 0n) + count);
  const isAccepted = ({ cause }: QueryWarning): boolean =>
    cause !== undefined && counts.get(cause)! <= (accepted.get(cause) ?? -1n);
  for (const warning of warnings) complain(`${isAccepted(warning) ? 'accepted' : 'warning'}: ${warning.message}`);
  if (warnings.every(isAccepted)) return EXIT.ok;

  const list = Array.from(counts, ([cause, count]) => `${cause}=${count}`).join();
  const option = warnings.every(({ cause }) => cause) ? `, or review them and give --accept ${list}` : '';
  complain(`--strict: do not bill this result, which may be incomplete: fix the causes above${option}`);
  return EXIT.failed;
}
