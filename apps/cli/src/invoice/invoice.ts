import type { Archive } from '@tidemark/archive';
import {
  collectFacts,
  compareBounds,
  decideInvoice,
  describeSums,
  fileNameOf,
  findAdjustments,
  findPosition,
  guessNextPeriod,
  type Invoice,
  INVOICE_CAUSES,
  type InvoiceQuery,
  type Job,
  labelOf,
  parseAccepted,
  parseBound,
  parseFilter,
  parsePeriod,
  periodOptions,
  readInvoice,
  readLedger,
  saveInvoice,
  type Services,
  writeRows,
} from '@tidemark/billing';
import { counted } from '@tidemark/kernel/counted';
import { parsePartitionName } from '@tidemark/wire';
import { targetOf, targetOptions, TENANT_OPTION } from '../context/contexts.ts';
import type { Call, Command } from '../kit/command.ts';
import { ENDPOINT_OPTION, hasConditionalWrites, withPlace } from '../kit/place.ts';
import { shellOption, shellWord } from '../kit/shell.ts';
import { asProblem, complain, flush, Problem, usage, withProgress } from '../kit/terminal.ts';
import { printRows } from '../query/print.ts';
import { printVerdict } from '../query/verdict.ts';
import { topicOf } from '../reading/pages.ts';
import { connectServices, waitApisOf } from '../reading/services.ts';

export const invoice: Command = {
  summary: "save and print a period's usage, with adjustments for what has changed in earlier periods",
  args: 'TABLE TOTAL PLACE',
  refusesRepeats: true,
  options: {
    'month MONTH': "the period, in the total's zone: a month such as 2026-04, or last",
    'from TIME': 'instead of --month: the start of the period, such as 2026-03-17',
    'to TIME': 'its end, exclusive',
    'by LIST': 'group by these fields, spelled as in the table file',
    'distinct LIST': 'count distinct values of these fields',
    'where JSON': 'a value, null or a list for each field, such as {"customer":"acme"}',
    first: 'begin billing in a place without invoices; earlier events are not billed',
    'accept LIST': 'reviewed causes up to a count, and optional amounts: rejects=2,missing.discount',
    'close-before DATE': 'never again adjust the periods that have ended by then',
    'dry-run': 'print a draft and its warnings, also before the period ends, and save nothing',
    csv: 'print CSV',
    ...ENDPOINT_OPTION,
    ...TENANT_OPTION,
    ...targetOptions('fold', 'relay'),
  },
  notes: [
    'PLACE is a folder or s3://bucket/prefix, and keeps all invoices. A repeated run prints the saved rows.',
    'If the usage may be incomplete, nothing is saved or printed. It needs read and observe. Examples:',
    '  tidemark invoice calls usage invoices --by customer --month 2026-04 --first',
    '  tidemark invoice calls usage s3://billing/invoices --by customer --month last --json',
    '  tidemark invoice calls usage weekly --by customer --from 2026-04-06 --to 2026-04-13 --dry-run',
  ],
  run,
};

interface Request extends Job {
  readonly destination: string;
  readonly services: Services;
}

interface Outcome {
  readonly result: Invoice;
  /** Says whether it was saved. */
  readonly status: string;
}

const AFTER_FAULT =
  'the invoice may or may not be saved: fix this, and run the same command again, which never bills a period twice';

async function run(call: Call): Promise<void> {
  const request = parseRequest(call);
  const endpoint = call.values.endpoint ?? process.env.TIDEMARK_ARCHIVE_ENDPOINT;
  const options = { endpoint, noun: 'folder', outcome: AFTER_FAULT };
  const { result, status } = await withPlace(request.destination, options, (place) =>
    bill(call, request, place).catch((error: unknown) => {
      const problem = asProblem(error);
      if (problem === null) throw error;
      throw new Problem([...problem.lines, 'nothing was saved'], problem.exitCode);
    }),
  );
  printRows(call, writeRows(result), result.header.columns);
  await flush();
  const adjustments = findAdjustments(result);
  for (const [period, rows] of Map.groupBy(adjustments, (row) => row.period))
    complain(`${counted(rows.length, 'adjustment')} to ${period}: ${describeSums(rows)}`);
  const own = `${counted(result.rows.length - adjustments.length, 'row')} for ${labelOf(result.header.query)}`;
  complain(`${own} and ${counted(adjustments.length, 'adjustment')}: ${status}`);
}

function parseRequest(call: Call): Request {
  const [name, total, destination] = call.args;
  const { values, flags, host } = call;
  const { by, where, distinct, accept, 'close-before': closeBefore } = values;
  if (!name || !total || !destination)
    throw usage('give a table, its total and a folder, such as: tidemark invoice calls usage invoices --month last');
  if (call.json && flags.has('csv')) throw usage('give --csv or --json, not both');
  if (host.image === 'ingest' && isBucket(destination))
    throw usage('this image cannot reach a bucket: use the image of the relay');
  if (parsePartitionName(name) !== null)
    throw usage(`${name} has only a part of the events: give the name of its table`);
  const period = parsePeriod(values, Date.now());
  parseFilter(where);
  if (closeBefore !== undefined) {
    parseBound(closeBefore, '--close-before');
    if (compareBounds(closeBefore, period.from) > 0)
      throw usage(`--close-before: only earlier periods can be closed, so give ${period.from} at the latest`);
  }
  const target = targetOf(call);
  const topic = values.tenant === undefined ? topicOf(name) : null;
  const { tenant, table } = topic ?? { tenant: target.tenant, table: name };
  return {
    services: connectServices(waitApisOf(target, 'invoice')),
    query: { tenant, table, total, ...period, by, where, distinct },
    destination,
    closeBefore,
    accept,
    accepted: parseAccepted(accept, INVOICE_CAUSES),
    isDryRun: flags.has('dry-run'),
  };
}

const isBucket = (destination: string): boolean => destination.startsWith('s3:');

async function bill(call: Call, request: Request, place: Archive): Promise<Outcome> {
  const ledger = await readLedger(place, withProgress);
  const position = findPosition(ledger.headers, request.query, call.flags.has('first'));
  if (position.kind === 'refused') {
    const command = formatCommand(call, request, position.due, ledger.headers.length === 0);
    throw new Problem([`${place.where}: ${position.why}:`, `  ${command}`]);
  }
  if (position.kind === 'saved') {
    const result = await readInvoice(place, position.number);
    const { close_before: closeBefore, created_at: createdAt } = result.header;
    if (request.closeBefore !== undefined && request.closeBefore !== closeBefore)
      complain('note: --close-before does not change a saved invoice: give it with the next one');
    const status = `already saved as ${fileNameOf(position.number)} at ${createdAt}`;
    if (!request.isDryRun) return { result, status };
    const { query: last } = ledger.headers.at(-1) ?? result.header;
    const command = formatCommand(call, request, { ...last, ...guessNextPeriod(last, request.query) }, false);
    return { result, status: `${status}, so nothing was compared; for a draft of the next invoice, run ${command}` };
  }

  const { invoice: result, notes, verdict } = decideInvoice(await collectFacts(request.services, request, ledger));
  for (const note of notes) complain(`note: ${note}`);
  const fix = printVerdict(verdict, { call, query: { where: request.query.where } });
  if (request.isDryRun) {
    const outlook = fix === null ? '' : `; without --dry-run this would fail: ${fix}`;
    return { result, status: `a draft, which was not saved${outlook}` };
  }
  if (fix !== null) throw new Problem(`this invoice may be wrong: ${fix}`);
  if (isBucket(request.destination) && !(await hasConditionalWrites(place))) {
    const what = `${place.where} ignores conditional writes (If-None-Match), so two jobs could bill the same period`;
    throw new Problem(`${what}: use another server, or a folder on a disk`);
  }
  if (await saveInvoice(place, result)) return { result, status: `saved as ${fileNameOf(result.header.number)}` };
  // Another job was faster. Its invoice is either the one to print, or the reason to refuse this one.
  return bill(call, request, place);
}

/** The user's command with another query, and without options that were meant for the refused one. */
function formatCommand({ values, flags }: Call, request: Request, query: InvoiceQuery, isFirst: boolean): string {
  const { tenant, table, total, by, where, distinct } = query;
  const isDefaultTenant = tenant === '0' && request.query.tenant === '0' && topicOf(table) === null;
  const connection = Object.keys({ ...ENDPOINT_OPTION, ...targetOptions('fold', 'relay') }).map((key) =>
    key.replace(/ .*/, ''),
  );
  const options = {
    by,
    where,
    distinct,
    ...periodOptions(query),
    tenant: isDefaultTenant ? values.tenant : tenant,
    accept: [...request.accepted].flatMap(([name, limit]) => (limit === 'any' ? name : [])).join() || undefined,
    ...Object.fromEntries(connection.map((name) => [name, values[name]])),
  };
  return [
    'tidemark invoice',
    ...[table, total, request.destination].map(shellWord),
    ...Object.entries(options).flatMap(([name, value]) => (value === undefined ? [] : shellOption(name, value))),
    ...[...flags].filter((flag) => flag !== 'first').map((flag) => `--${flag}`),
    ...(isFirst ? ['--first'] : []),
  ].join(' ');
}
