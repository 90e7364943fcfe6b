import { PERIODS, SENDER_FORMATS } from '@tidemark/tables';
import { targetOptions } from '../context/contexts.ts';
import type { CommandGroup } from '../kit/command.ts';
import { ENDPOINT_OPTION } from '../kit/place.ts';

/** Loaded only when a subcommand runs, because the schemas of the files would slow down every other command. */
const work = () => import('./commands.ts');

export const table: CommandGroup = {
  summary: 'add tables, and give them totals and indexes',
  options: { 'tenant ID': 'default 0; list shows all' },
  notes: [
    'These commands write the files in TIDEMARK_TABLES_DIR, which you can also edit. Running services reload them.',
    'A field is a name, or a JSON pointer such as /payment/method. A LIST is comma-separated.',
    '',
    'Examples:',
    '  tidemark table add rides --from rides.csv',
    '  tidemark table add costs --from export.csv --id whole-row',
    '  tidemark table total rides per_customer --by customer --sum minutes,fare --max minutes',
    `  tidemark table total rides paid_per_day --every day --time started_at --where '{"paid":true}' --sum fare`,
    '  tidemark table total calls usage --first-by customer --every day --time time --arrival day --sum price',
    '  tidemark table total calls late --first-arrival day --every day --time time --by customer --sum price',
    '  tidemark table index rides customer',
    '  tidemark table documents calls off',
    '  tidemark table repeats calls sent_at',
    '  tidemark table add payments --sender stripe',
    '  tidemark table partition calls 16',
  ],
  commands: {
    add: {
      summary: 'create a table; runs tidemark init if needed',
      args: 'TABLE',
      options: {
        'from FILE': 'propose the id and a schema from this CSV, NDJSON or JSON file; nothing is imported',
        'sender FORMAT': `accept a sender's requests on /v1/in: ${SENDER_FORMATS.join(', ')}`,
        'id LIST':
          'the id field, up to four for a composite id, or whole-row for files without ids; default: proposed, or event_id',
        'allow-missing-ids': 'accept records without an id, which are never duplicates',
        'require LIST': 'with --from: refuse records in which one of these fields is absent or null',
        'partitions N': 'as for table partition',
        'format json|csv': 'as for tidemark ingest',
        'encoding NAME': 'as for tidemark ingest',
        'decimal point|comma': 'as for tidemark ingest, which then needs it too',
      },
      run: async (call) => (await work()).add(call),
    },
    total: {
      summary: "count and sum a table's records, including existing ones",
      args: 'TABLE NAME',
      options: {
        'by LIST': 'fields to group by; without --by and --every there is one group, all',
        [`every ${PERIODS.join('|')}`]: 'also group by this period',
        'time FIELD': 'the time field for --every; default: arrival time',
        'zone NAME': 'the zone for --every, such as Europe/Berlin; default UTC',
        'first-by LIST': 'fields to group by before the period, for fast single-value queries',
        'arrival PERIOD': 'also group by this UTC arrival period, for invoice cutoffs',
        'first-arrival PERIOD': 'like --arrival, but grouped first, for fast queries of late events',
        'sum LIST': 'fields to sum',
        'min LIST': 'fields whose minimum is kept',
        'max LIST': 'fields whose maximum is kept',
        'latest LIST': 'fields whose newest value is kept',
        'own FIELD=CLAIM': 'let a token with the permission query see the groups whose field equals its claim',
        'where JSON': 'count only matching records; syntax as in tidemark documents',
        force: 'accept fields outside the schema, an outdated file, or a change that cannot apply',
        remove: 'remove it instead, with its rollups',
        yes: 'with --remove: delete it even if ops were deleted, so that it can never be computed again',
        ...targetOptions('relay', 'fold'),
      },
      run: async (call) => (await work()).total(call),
    },
    rollup: {
      summary: 'give an existing total the rollups that make queries faster; this rebuilds the table',
      args: 'TABLE TOTAL',
      options: {
        force: "replace a total that has a rollup's name; accept an outdated file, or a change that cannot apply",
        ...targetOptions('relay', 'fold'),
      },
      notes: [
        'A rollup repeats a total by month, by day, or without its fields. Queries and invoices use it by themselves.',
        'tidemark table total writes the rollups of a new or changed total itself.',
        'Example:',
        '  tidemark table rollup calls usage',
      ],
      run: async (call) => (await import('./add-rollups.ts')).addRollups(call),
    },
    index: {
      summary: 'index these fields for filters; totals use no index',
      args: 'TABLE LIST',
      options: { force: 'accept fields outside the schema', remove: 'remove it instead' },
      run: async (call) => (await work()).index(call),
    },
    partition: {
      summary: 'spread a table over 2 to 64 streams permanently, one per 150 events/s; this ends its order',
      args: 'TABLE N',
      options: { yes: 'skip confirmation; required without a terminal', ...targetOptions('relay') },
      run: async (call) => (await import('./partition.ts')).partition(call),
    },
    documents: {
      summary: 'off keeps only the log and totals, which is faster and smaller; on rebuilds',
      args: 'TABLE on|off',
      options: {
        yes: 'with off: delete them even if they are the last copy of the events',
        force: 'accept an outdated file, or a change that cannot apply',
        ...targetOptions('relay', 'fold'),
      },
      run: async (call) => (await work()).documents(call),
    },
    rejects: {
      summary: 'print the records that were kept as rejects, or turn keeping them on or off',
      args: 'TABLE print|on|off',
      options: {
        'new-ids': 'with print: give a new id to each record whose id is missing, or belongs to another record',
        'skip-retries': "with --new-ids: leave out records that repeat an id and its usage; reads the table's log",
        'invoices PLACE': 'with print: leave out the rejects that the invoices in this folder or bucket have accepted',
        'where JSON': 'with print: leave out the rejects outside this filter and the filters of --invoices',
        ...ENDPOINT_OPTION,
        ...targetOptions('relay'),
      },
      notes: [
        'A table with totals keeps such records in TABLE_rejected, where they fail its invoices.',
        'print writes NDJSON for tidemark ingest, and needs the permission read on the rejects.',
        '--skip-retries also needs read on the table.',
        'Examples:',
        '  tidemark table rejects calls print --new-ids --skip-retries --invoices invoices > recovered.ndjson',
        '  tidemark table rejects calls off',
      ],
      run: async (call) => (await import('./rejects.ts')).rejects(call),
    },
    repeats: {
      summary: 'let a retry differ from its record in these fields, so that it is no reject',
      args: 'TABLE LIST',
      options: { remove: 'compare these fields again' },
      run: async (call) => (await import('./rejects.ts')).repeats(call),
    },
    void: {
      summary: 'take wrong events out of all totals; shows what matches, and asks',
      args: 'TABLE',
      refusesRepeats: true,
      options: {
        'where JSON': 'the wrong events; syntax as in tidemark documents',
        'reason TEXT': 'why they are wrong; required, and kept in the file',
        'arrived-from TIME': 'only events that arrived since then; a date is midnight in UTC',
        'arrived-to TIME': 'only events that arrived before then; default: now',
        list: "show the numbered entries of the table's file instead",
        'undo N': 'remove this entry instead, so that its events count again',
        yes: 'skip confirmation; required without a terminal',
        ...targetOptions('relay', 'fold'),
      },
      notes: [
        "It waits until the end of the range is a minute old, reads the whole log, and changes the table's file.",
        'It needs the permissions read and observe, and is refused once retention has deleted ops of the table.',
        'Examples:',
        `  tidemark table void calls --where '{"model":"large"}' --arrived-from 2026-03-04 --reason 'counted twice'`,
        '  tidemark table void calls --list',
        '  tidemark table void calls --undo 1',
      ],
      run: async (call) => (await import('./void.ts')).voidEvents(call),
    },
    list: {
      summary: 'show the tables with their ids, indexes and totals',
      run: async (call) => (await work()).list(call),
    },
  },
};
