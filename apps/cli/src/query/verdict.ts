import type { InvoiceVerdict, Warning } from '@tidemark/billing';
import type { QueryParameters } from '@tidemark/wire';
import type { Call } from '../kit/command.ts';
import { shellCommand, shellOption } from '../kit/shell.ts';
import { complain } from '../kit/terminal.ts';
import { topicOf } from '../reading/pages.ts';

/** The command whose result was judged. */
interface Origin {
  readonly call: Call;
  readonly stream: string;
  readonly query: QueryParameters;
  /** The place of the earlier invoices. Null if there are none, and undefined if the command does not know. */
  readonly invoices?: string | null | undefined;
}

/** The causes for which `query --events` suggests a void. */
const VOIDED_BY_FLAW: ReadonlySet<string | undefined> = new Set(['missing', 'ungrouped', 'undated']);

/** Whether `query --events` takes this value. */
export const isEventSelector = (text: string): boolean =>
  /^(all|undated|mistyped|(ungrouped|missing|unreadable)\..+)$/s.test(text);

/** Prints the warnings. Returns null if all are accepted, and otherwise what the user can do. */
export function printVerdict({ warnings, failure }: InvoiceVerdict, origin: Origin): string | null {
  for (const warning of warnings) {
    complain(`${warning.isAccepted ? 'accepted' : 'warning'}: ${warning.message}`);
    const command = warning.isAccepted ? null : eventsCommand(warning, origin);
    if (command !== null) complain(`  list them with: ${command}`);
    if (command !== null && VOIDED_BY_FLAW.has(warning.cause))
      complain('  that also says how to replace them all with an import and a void');
    if (!warning.isAccepted) suggestRecovery(warning, origin);
  }
  if (failure === null) return null;
  for (const note of failure.notes) complain(`note: ${note}`);
  if (failure.accept === null) return 'fix the causes above';
  return `fix the causes above, or review them and give ${shellOption('accept', failure.accept)}`;
}

/** If the warning is about rejects, prints the commands that recover their usage. */
export function suggestRecovery({ cause }: Warning, { call, stream, query, invoices }: Origin): void {
  const topic = topicOf(stream);
  if (cause !== 'rejects' || topic === null) return;
  const connection = ['endpoint', 'context', 'relay', 'token-file'].map((name) => [name, call.values[name]]);
  const command = shellCommand(['table', 'rejects', topic.table, 'print', '--new-ids', '--skip-retries'], {
    invoices: invoices ?? undefined,
    where: query.where,
    tenant: topic.tenant === '0' ? undefined : topic.tenant,
    ...Object.fromEntries(connection),
  });
  complain(`  to bill them, review and import the output of: ${command}`);
  if (invoices === undefined) complain('  if invoices have accepted some of them, add --invoices with their folder');
  const importCommand = shellCommand(['ingest', 'FILE'], {
    table: topic.table,
    // Even 0 is given, because the import would take the context's tenant.
    tenant: topic.tenant,
    context: call.values.context,
    ingest: call.values.relay === undefined ? undefined : 'URL',
    'token-file': call.values['token-file'],
  });
  complain(`  import it before you accept them: ${importCommand}`);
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
