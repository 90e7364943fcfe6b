import { type QueryParameters, type QueryWarning, WARNING_CAUSES } from '@tidemark/wire';
import type { Watermark } from '@tidemark/wire/responses';
import type { Read } from '../kit/api.ts';
import type { Call } from '../kit/command.ts';
import { shellCommand, shellOption } from '../kit/shell.ts';
import { complain, usage } from '../kit/terminal.ts';
import type { Unstored } from '../reading/unstored.ts';
import type { Result } from './request.ts';

/** A warning of the fold-worker, or one with a cause that only a command knows. */
export interface Warning extends Omit<QueryWarning, 'cause'> {
  readonly cause?: string;
  /** The range and filter that it is about, if the command has run several queries. */
  readonly query?: QueryParameters;
}

/** The command whose result is judged. */
interface Origin {
  readonly call: Call;
  readonly query: QueryParameters;
}

/** Whether `query --events` takes this value. */
export const isEventSelector = (text: string): boolean =>
  /^(all|undated|mistyped|(ungrouped|missing|unreadable)\..+)$/s.test(text);

/** The highest count that the user has reviewed, by cause or by `missing.FIELD`. */
export type Accepted = ReadonlyMap<string, bigint | 'any'>;

const isFieldEntry = (name: string): boolean => /^missing\../.test(name);

/** Parses the value of `--accept`, such as `rejects=2,missing.discount`. */
export function parseAccepted(list: string | undefined, causes: readonly string[] = WARNING_CAUSES): Accepted {
  const accepted = new Map<string, bigint | 'any'>();
  for (const entry of list?.split(',') ?? []) {
    const [, name, count] = /^([^=]+)(?:=(\d+))?$/.exec(entry.trim()) ?? [];
    if (name === undefined || (count === undefined && !isFieldEntry(name)))
      throw usage(`--accept: expected CAUSE=COUNT, such as rejects=2, or missing.FIELD, not ${JSON.stringify(entry)}`);
    if (!isFieldEntry(name) && !causes.includes(name))
      throw usage(`--accept: no cause ${JSON.stringify(name)}; the causes are ${causes.join(', ')}`);
    if (accepted.has(name)) throw usage(`--accept: ${name} is given twice`);
    accepted.set(name, count === undefined ? 'any' : BigInt(count));
  }
  return accepted;
}

/**
 * Prints the warnings. Returns null if all are accepted, and otherwise what the user can do. The counts of one cause
 * add up, except those of a field that has its own entry.
 */
export function judge(warnings: readonly Warning[], accepted: Accepted, origin: Origin): string | null {
  const entryOf = (warning: Warning): string =>
    accepted.has(narrowestEntry(warning)) ? narrowestEntry(warning) : (warning.cause ?? '');
  const counts = addUp(warnings, entryOf);
  const isAccepted = (warning: Warning): boolean => {
    const limit = accepted.get(entryOf(warning)) ?? -1n;
    return limit === 'any' || (counts.get(entryOf(warning)) ?? 0n) <= limit;
  };
  for (const warning of warnings) {
    complain(`${isAccepted(warning) ? 'accepted' : 'warning'}: ${warning.message}`);
    const command = isAccepted(warning) ? null : eventsCommand(warning, origin);
    if (command !== null) complain(`  list them with: ${command}`);
  }
  const failed = warnings.filter((warning) => !isAccepted(warning)).map(narrowestEntry);
  if (failed.length === 0) return null;
  if (warnings.some(({ cause }) => cause === undefined)) return 'fix the causes above';

  const optional = failed.find(isFieldEntry);
  if (optional) complain(`note: if an amount is optional, always accept it without a count, as in ${optional}`);
  if (failed.includes('missing') && [...accepted.keys()].some(isFieldEntry))
    complain('note: this fold-worker does not report fields, so missing.FIELD has no effect until you upgrade it');
  const entries = Array.from(addUp(warnings, narrowestEntry), ([name, count]) =>
    accepted.get(name) === 'any' ? name : `${name}=${count}`,
  );
  return `fix the causes above, or review them and give ${shellOption('accept', entries.join())}`;
}

/** The command that prints the events of a warning, or null if the warning is not about events in the log. */
function eventsCommand({ cause = '', field = '', query }: Warning, origin: Origin): string | null {
  const events = cause === 'misdated' ? 'all' : [cause, `${cause}.${field}`].find(isEventSelector);
  if (events === undefined) return null;
  const { args, values } = origin.call;
  const { from, to, arrived_from, arrived_to, where } = query ?? origin.query;
  const range = { from, to, 'arrived-from': arrived_from, 'arrived-to': arrived_to };
  const target = ['tenant', 'context', 'fold', 'relay', 'token-file'].map((name) => [name, values[name]]);
  return shellCommand(['query', ...args.slice(0, 2)], { ...range, where, events, ...Object.fromEntries(target) });
}

/** Reasons why the absence of warnings proves nothing. */
export function findUnchecked(stream: string, { body }: Result, unstored: Unstored | null): QueryWarning[] {
  const { scope, warnings, more } = body;
  if (warnings === undefined || unstored?.isRelayOld)
    return [{ message: 'services before 0.4.0 cannot tell whether a result is complete: upgrade all services' }];
  if (more) return [{ message: '--limit left out rows: raise it, or leave it out' }];
  if (!scope?.old_format) return [];
  const what = 'version 0.2.0 began this total, so it cannot tell whether events lack an amount';
  return [{ cause: 'old-format', count: 1n, message: `${what}: run tidemark fold rebuild ${stream}` }];
}

/** The rebuild may have been meant to repair the total. */
export function findHeldRebuild({ build }: Read<Watermark>): QueryWarning[] {
  if (!build?.lacking_ops) return [];
  const what = `a rebuild is held back, because ${build.lacking_ops} of this result's ops are unreadable or deleted`;
  return [{ cause: 'held-rebuild', count: BigInt(build.lacking_ops), message: `${what}: tidemark status has the fix` }];
}

/** The name in `--accept` that covers as little else as possible. The list's own syntax is percent-encoded. */
function narrowestEntry({ cause = '', field }: Warning): string {
  return cause === 'missing' && field ? `missing.${field.replace(/[,=\p{Cc}]|\s$/gu, encodeURIComponent)}` : cause;
}

function addUp(warnings: readonly Warning[], nameOf: (warning: Warning) => string): Map<string, bigint> {
  const counts = new Map<string, bigint>();
  for (const warning of warnings) {
    const name = nameOf(warning);
    counts.set(name, (counts.get(name) ?? 0n) + (warning.count ?? 0n));
  }
  return counts;
}
