import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { setTimeout } from 'node:timers/promises';
import { tablesFolderOf } from '@tidemark/service-kit/store-defaults';
import { streamName } from '@tidemark/wire';
import type { Api } from '../kit/api.ts';
import { type Call, type Command, wholeOption } from '../kit/command.ts';
import { targetOf, targetOptions, TENANT_OPTION } from '../context/contexts.ts';
import { Report } from './report.ts';
import { JOIN_PARTS, WHOLE_ROW } from './row-ids.ts';
import { isCsv, type Reading, Upload, type UploadOptions } from './upload.ts';
import { waitForTotals, waitUntilFolded, warningsAbout } from './wait.ts';
import { DATE_ORDERS } from '../input/dates.ts';
import { shellCommand } from '../kit/shell.ts';
import { type Input, openInput } from '../input/input.ts';
import { complain, EXIT, flush, Problem, type Progress, usage, withProgress } from '../kit/terminal.ts';

export const ingest: Command = {
  summary: 'post the records of files as events: NDJSON, JSON or CSV',
  args: 'FILE...',
  options: {
    'table NAME': 'default events',
    ...TENANT_OPTION,
    'id LIST':
      "copy these columns, fields or JSON pointers to the table's id field; whole-row makes ids for rows without any",
    'allow-missing-ids': 'also post records without an id; a second run stores them again',
    'format json|csv': 'default: csv for files named .csv or .tsv, otherwise json',
    'encoding NAME': 'such as windows-1252; default UTF-8, and UTF-16 is recognised',
    'numbers LIST': "numeric CSV columns, besides those in the table's schema",
    'decimal comma|point': 'the decimal mark of these numbers: 1.234,5 or 1,234.5',
    'dates mdy|dmy|ymd': "rewrite the totals' time fields in ISO form: mdy for 3/30/2025, dmy for 30.03.2025",
    'allow-undated': 'also store records whose time is missing or unreadable',
    'from-line N': 'skip the records above this line of the first file',
    'dry-run': 'store nothing; show the columns, the first records, all refusals, and what totals would miss',
    wait: 'wait until the events are in the documents and totals',
    ...targetOptions('ingest', 'relay', 'fold'),
  },
  notes: [
    'The file - is standard input. gzip is decompressed. Bad records are reported by line and skipped.',
    'Reusing an id for different content is an error. Exact repeats are deduplicated, so after any failure you can',
    'run the command again.',
    '',
    'Examples:',
    '  tidemark ingest rides.csv --table rides --dry-run',
    '  tidemark ingest rides.csv --table rides --wait',
    '  tidemark ingest lines.csv --id order,sku --numbers qty,price --decimal comma',
    '  tidemark ingest export.csv --id whole-row',
    '  tidemark ingest costs.csv --table costs --dates mdy',
    '  tidemark ingest orders.ndjson.gz --id /order/id',
  ],
  run,
};

async function run(call: Call): Promise<number> {
  const { args, values, flags, json } = call;
  if (args.length === 0) throw usage('ingest: give a file, or - for standard input');
  refuseTableAsFile(call);
  const dates = DATE_ORDERS.find((order) => order === values.dates);
  if (dates !== values.dates) throw usage('--dates: must be mdy, dmy or ymd, for the order of day, month and year');
  const inputs = args.map((file) => openInput(file));
  const reading = readingOf(call, inputs);
  const fromLine = Number(wholeOption(call, 'from-line', 1n) ?? 1n);
  const isDryRun = flags.has('dry-run');
  if (isDryRun && flags.has('wait')) throw usage('--wait: a dry run stores nothing to wait for');
  const { api, tenant, named } = targetOf(call);
  const readers = flags.has('wait') ? ([api('relay'), api('fold')] as const) : null;
  const [table, report, stop] = [values.table ?? 'events', new Report(json, isDryRun), new AbortController()];
  const options = { tenant, table, id: values.id, allowMissingIds: flags.has('allow-missing-ids'), isDryRun };
  const folder = named.length === 0 ? tablesFolderOf(process.env)?.folder : undefined;
  if (folder !== undefined) {
    const { waitForReload } = await import('./reload.ts');
    await waitForReload(api('ingest'), { folder, tenant, table });
  }
  const upload = await Upload.open(api('ingest'), { ...options, stop: stop.signal, ...listeners(report, reading) });
  const stream = streamName(tenant, table);
  if (values.id === WHOLE_ROW || (inputs.length > 1 && upload.isWholeRow)) complain(`note: ${JOIN_PARTS}`);
  if (dates !== undefined || Object.keys(upload.table.totals ?? {}).length > 0) {
    // These are loaded lazily, because the rules of totals need zod.
    const { fetchRules, Gaps } = await import('./gaps.ts');
    const { Times } = await import('./times.ts');
    const rules = await fetchRules(api('ingest'), tenant, table);
    upload.times = new Times(rules, upload.idFields, { dates, allowUndated: flags.has('allow-undated') });
    if (isDryRun) report.gaps = new Gaps(rules);
    else if (upload.isWholeRow && (named.length === 0 || named.includes('fold'))) {
      const { StoredGroups } = await import('./stored-groups.ts');
      const { totals } = upload.times;
      upload.createStoredGroups = () => StoredGroups.create(api('fold'), stream, totals);
    }
  }
  let posted = 0;
  async function work(progress: Progress): Promise<void> {
    for (const input of inputs) if (dates && input.isFile) await upload.checkDateOrder(input, reading, progress);
    for (const input of inputs) {
      await upload.post(input, posted === 0 ? { ...reading, fromLine } : reading, progress);
      // Ctrl-C also ends the program that writes into a pipe.
      stop.signal.throwIfAborted();
      posted++;
    }
    if (readers !== null) await wait(...readers, stream, upload, progress);
  }
  try {
    await withProgress((progress) => untilInterrupted(work(progress), upload, stop));
  } finally {
    report.end(stream, upload);
  }
  if (stop.signal.aborted) {
    (isDryRun ? ['interrupted'] : howToGoOn(upload, inputs.slice(posted))).forEach(complain);
    await endBy(stop.signal.reason as NodeJS.Signals);
    return EXIT.failed;
  }
  const part = fromLine > 1 ? ` from line ${fromLine} on` : '';
  if (upload.records === 0) throw new Problem(`no records in ${args.join(', ')}${part}`);
  return upload.counts.failed === 0 ? EXIT.ok : EXIT.failed;
}

/** Other commands take the table as an argument, so it is easily given as one here. */
function refuseTableAsFile({ args, values, flags }: Call): void {
  const table = args.find((arg) => /^\w[\w-]*$/.test(arg) && !existsSync(arg));
  if (table === undefined || args.length === 1 || values.table !== undefined) return;
  const words = ['ingest', ...args.filter((arg) => arg !== table), ...Array.from(flags, (flag) => `--${flag}`)];
  const command = shellCommand(words, { table, ...values });
  throw usage(`there is no file ${table}, and nothing was stored; if that is the table, run: ${command}`);
}

/** Refuses options that would have no effect. */
function readingOf({ values }: Call, inputs: readonly Input[]): Reading {
  const { format, encoding, numbers, decimal } = values;
  if (!/^(json|jsonl|ndjson|csv|tsv)$/.test(format ?? 'json')) throw usage('--format: must be json or csv');
  if (decimal !== undefined && decimal !== 'comma' && decimal !== 'point')
    throw usage('--decimal: must be comma or point');
  const ofCsv = ['numbers', 'decimal'].find((name) => values[name] !== undefined);
  if (ofCsv !== undefined && !inputs.some((input) => isCsv(input, { format })))
    throw usage(`--${ofCsv}: is for CSV, and JSON is posted as it is; leave it out, or give --format csv`);
  return { format, encoding, numbers: numbers?.split(/, */), decimal };
}

function listeners(report: Report, { decimal }: Reading): Pick<UploadOptions, 'refused' | 'valid' | 'warn' | 'found'> {
  return {
    refused: (failure) => report.refused(failure),
    valid: (place, record) => report.valid(place, record),
    warn: ({ file, line }, text) => complain(`${file}:${line}: warning: ${text}`),
    found(header, columns) {
      report.found(header, columns);
      if (decimal === undefined || columns.some(({ type }) => type.types.includes('number'))) return;
      throw usage(`--decimal: ${header.file} has no column of numbers, and was not posted; name them with --numbers`);
    },
  };
}

async function wait(relay: Api, fold: Api, stream: string, upload: Upload, progress: Progress): Promise<void> {
  const seq = await waitUntilFolded(relay, fold, stream, progress, upload.last);
  await waitForTotals(fold, stream, seq, upload.table, progress);
  const warnings = await warningsAbout(fold, stream, upload.table, upload.counts.accepted > 0);
  for (const warning of warnings) complain(`warning: ${warning}`);
}

/** Tells how to continue after an interruption. `left` holds the inputs that are not completely posted. */
function howToGoOn({ reached, sending }: Upload, left: readonly Input[]): string[] {
  const [input] = left;
  if (input === undefined) return ['interrupted while waiting: all records are posted, and will reach the documents'];
  const files = left.map(({ name }) => (name === 'stdin' ? '-' : name)).join(' ');
  if (reached?.file !== input.name)
    return [`interrupted before ${input.name}: to continue, run the command with ${files}`];
  const unsure = sending === null ? '' : ', and some from there on may be stored';
  return [
    `interrupted at ${input.name}:${reached.line}: the records before that line are counted${unsure}`,
    `to continue, run the command with ${files} --from-line ${reached.line}; records with ids are not stored twice`,
  ];
}

const SIGNALS = ['SIGINT', 'SIGTERM'] as const;
const ANSWER_MS_MAX = 3000;
/** How long to wait for a file's next record. A pipe may never deliver one. */
const READ_MS_MAX = 300;

/**
 * Waits for the work. Ctrl-C or SIGTERM abort `stop`, with the signal as the reason. Then it waits only a moment for
 * the request that is on its way, and leaves the work behind.
 */
async function untilInterrupted(work: Promise<void>, upload: Upload, stop: AbortController): Promise<void> {
  const interrupt = (signal: NodeJS.Signals): void => stop.abort(signal);
  for (const signal of SIGNALS) process.on(signal, interrupt);
  try {
    await Promise.race([work, once(stop.signal, 'abort')]);
    if (!stop.signal.aborted) return;
    const ended = work.catch(() => {});
    await Promise.race([upload.sending?.catch(() => {}), setTimeout(ANSWER_MS_MAX)]);
    await Promise.race([ended, setTimeout(READ_MS_MAX)]);
  } finally {
    for (const signal of SIGNALS) process.off(signal, interrupt);
  }
}

/** Ends the process by the signal that interrupted it, so that a shell script ends too. */
async function endBy(signal: NodeJS.Signals): Promise<void> {
  await flush();
  process.kill(process.pid, signal);
}
