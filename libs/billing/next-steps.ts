// The command with which a user begins to deal with each cause of a failed invoice or strict query.
import { REPLACE_MARKER, RESTATED_MARKER } from '@tidemark/kernel/texts';
import { rejectsTable } from '@tidemark/tables';
import { parseStreamName, type QueryParameters, streamName, withoutPartition } from '@tidemark/wire';
import { shellCommand } from '@tidemark/wire/shell';
import type { Warning } from './result.ts';

/** The arguments and options of a query or an invoice. The arguments begin with its table and its total. */
interface CommandInput {
  readonly args: readonly string[];
  readonly values: Readonly<Record<string, string | undefined>>;
}

/** The command whose result was judged. */
export interface Origin {
  readonly call: CommandInput;
  readonly stream: string;
  readonly query: QueryParameters;
  /** The place of the earlier invoices. Null if there are none, and undefined if the command does not know. */
  readonly invoices?: string | null | undefined;
  /** The command that prints the rows which the failed one withholds. */
  readonly draft?: string;
}

/** The causes that count the events of a whole total, whatever the query's range and filter. */
export const OF_WHOLE_TOTAL: readonly string[] = ['mistyped', 'unfiltered'];

/** Whether `query --events` takes this value. */
export const isEventSelector = (text: string): boolean =>
  /^(all|undated|mistyped|(ungrouped|missing|unreadable|mistyped|unfiltered)\..+)$/s.test(text);

/** Whether the warning counts rejects whose records can be printed and imported. */
export const isRecoverable = ({ cause, hasNoRecords }: Warning): boolean => cause === 'rejects' && !hasNoRecords;

/** The causes for which `query --events` suggests a void. */
const VOIDED_BY_FLAW: ReadonlySet<string | undefined> = new Set(['missing', 'ungrouped', 'undated']);
const REVIEW_ROWS = 'review the printed rows';

/** The follow-ups that depend only on the cause. */
const FOLLOW_UPS: ReadonlyMap<string | undefined, readonly string[]> = new Map([
  [
    'unreadable',
    [
      'to bill them, import them corrected and with new ids, and then void the originals as their list says',
      'if they are empty cells of a CSV file, give every import --numbers with that column, ' +
        'which stores them as null; ' +
        'to correct the stored rows, import all files once more with that option and --replace, ' +
        'but only if the files hold all events of the table, because --replace erases it first',
    ],
  ],
  [
    'spellings',
    [
      'add the rows of both spellings up, and accept this; if --where names that number, first list both spellings, ' +
        'as in {"customer":["42","42.0"]}, or the second has no row',
    ],
  ],
  ['unfiltered', ['if you send them again, the originals stay left out, so accept them afterwards']],
]);

/** Returns all steps for a warning, in their order. It has none if no command helps. */
export function listAdvice(warning: Warning, origin: Origin): string[] {
  const first = describeNextStep(warning, origin);
  return first === REVIEW_ROWS ? [] : [first, ...listFollowUps(warning, origin)];
}

/** Returns the steps after that of `describeNextStep`. */
export function listFollowUps(warning: Warning, origin: Origin): string[] {
  if (VOIDED_BY_FLAW.has(warning.cause))
    return ['their list also says how to replace them all with an import and a void'];
  if (!isRecoverable(warning)) return [...(FOLLOW_UPS.get(warning.cause) ?? [])];
  const importing = `import the printed records before you let an invoice pass without them: ${formatImportCommand(origin)}`;
  if (origin.invoices !== undefined) return [importing];
  return ['if invoices have accepted some of them, print them with --invoices and their folder', importing];
}

/** Returns a few words, a colon, and the command that lists what the warning counts, or repairs it. */
export function describeNextStep(warning: Warning, origin: Origin): string {
  const { call, stream, draft } = origin;
  const ofRelay = pickOptions(call, 'relay');
  const ofFold = pickOptions(call, 'fold');
  const { tenant = '0', table = stream } = topicOf(stream) ?? {};
  const list = formatEventsCommand(warning, origin);
  if (list !== null) return `list them with: ${list}`;
  if (isRecoverable(warning)) return `to bill them, review and import the output of: ${formatRejectsCommand(origin)}`;
  switch (warning.cause ?? warning.marker) {
    case REPLACE_MARKER:
      return `see since when with: ${shellCommand(['consumers', 'show', stream, REPLACE_MARKER], ofRelay)}`;
    case RESTATED_MARKER:
      return `compare the total with your exports: ${formatQueryCommand(call, { window: 'month' })}`;
    case 'rejects':
    case 'deleted-rejects':
      return `review them with: ${shellCommand(['documents', streamName(tenant, rejectsTable(table))], ofFold)}`;
    case 'dead-letters':
      return `review them with: ${shellCommand(['dlq', 'list'], { tenant, ...ofRelay })}`;
    case 'queue-losses':
    case 'restores':
      return `resend the events of that time, except voided and erased ones, with: ${formatImportCommand(origin)}`;
    case 'old-format':
    case 'zone-rules':
      return `repair it with: ${shellCommand(['fold', 'rebuild', stream], ofFold)}`;
    case 'skipped-ops':
    case 'unreadable-ops':
    case 'held-rebuild':
    case 'deleted-ops':
    case 'lost-ops':
      return `see the state of the total with: ${shellCommand(['fold', 'mark', stream], ofFold)}`;
    case 'definition':
    case 'empty':
      return `see what the total counts with: ${formatQueryCommand(call, {})}`;
    default:
      return draft === undefined ? REVIEW_ROWS : `review the rows with: ${draft}`;
  }
}

const topicOf = (stream: string): ReturnType<typeof parseStreamName> => parseStreamName(withoutPartition(stream));

function formatImportCommand({ call: { values }, stream }: Origin): string {
  const topic = topicOf(stream);
  return shellCommand(['ingest', 'FILE'], {
    table: topic?.table,
    // Even 0 is given, because the import would take the context's tenant.
    tenant: topic?.tenant,
    context: values.context,
    ingest: values.relay === undefined ? undefined : 'URL',
    'token-file': values['token-file'],
  });
}

function formatRejectsCommand({ call, stream, query, invoices }: Origin): string {
  const { tenant, table = stream } = topicOf(stream) ?? {};
  return shellCommand(['table', 'rejects', table, 'print', '--new-ids', '--skip-retries'], {
    invoices: invoices ?? undefined,
    where: query.where,
    tenant: tenant === '0' ? undefined : tenant,
    ...pickOptions(call, 'endpoint', 'relay'),
  });
}

/** Returns null if the warning is not about events in the log. */
function formatEventsCommand({ cause = '', field = '', query }: Warning, origin: Origin): string | null {
  const events = cause === 'misdated' ? 'all' : [`${cause}.${field}`, cause].find(isEventSelector);
  if (events === undefined) return null;
  const scope: QueryParameters = OF_WHOLE_TOTAL.includes(cause) ? {} : (query ?? origin.query);
  const { from, to, arrived_from, arrived_to, where } = scope;
  const range = { from, to, 'arrived-from': arrived_from, 'arrived-to': arrived_to };
  return formatQueryCommand(origin.call, { ...range, where, events });
}

function formatQueryCommand(call: CommandInput, options: CommandInput['values']): string {
  const target = pickOptions(call, 'tenant', 'fold', 'relay');
  return shellCommand(['query', ...call.args.slice(0, 2)], { ...options, ...target });
}

/** Returns these options of the call, and those that say who calls. */
function pickOptions({ values }: CommandInput, ...names: string[]): CommandInput['values'] {
  return Object.fromEntries([...names, 'context', 'token-file'].map((name) => [name, values[name]]));
}
