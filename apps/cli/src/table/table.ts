import { PERIODS, SENDER_FORMATS } from '@tidemark/tables';
import { targetOptions } from '../context/contexts.ts';
import type { Group } from '../kit/command.ts';

/** Loaded only when a subcommand runs, because the schemas of the files would slow down every other command. */
const work = () => import('./commands.ts');

export const table: Group = {
  summary: 'add tables, and give them totals and indexes',
  options: { 'tenant ID': 'default 0; list shows all' },
  notes: [
    'These commands write the files in TIDEMARK_TABLES_DIR, which you can also edit. Running services take the changes.',
    'A member is a name, or a JSON pointer such as /payment/method. A LIST is separated by commas.',
    '',
    'Examples:',
    '  tidemark table add rides --from rides.csv',
    '  tidemark table total rides per_customer --by customer --sum minutes,fare --max minutes',
    `  tidemark table total rides paid_per_day --every day --time started_at --where '{"paid":true}' --sum fare`,
    '  tidemark table total calls usage --first-by customer --every day --time time --arrival day --sum price',
    '  tidemark table index rides customer',
    '  tidemark table documents calls off',
    '  tidemark table add payments --sender stripe',
    '  tidemark table partition calls 16',
  ],
  commands: {
    add: {
      summary: 'create a table; does what tidemark init does if that is needed',
      args: 'TABLE',
      options: {
        'from FILE': 'propose the id and a schema from this CSV, NDJSON or JSON file; nothing is imported',
        'sender FORMAT': `take the requests of a sender on /v1/in: ${SENDER_FORMATS.join(', ')}`,
        'id LIST': 'the member with the id of a record, or those that make it together; default: proposed, or event_id',
        'allow-missing-ids': 'accept records without an id, which are never duplicates',
        'partitions N': 'as for table partition',
        'format json|csv': 'as for tidemark ingest',
        'encoding NAME': 'as for tidemark ingest',
        'decimal point|comma': 'as for tidemark ingest, which then needs it too',
      },
      run: async (call) => (await work()).add(call),
    },
    total: {
      summary: 'count and sum the records of a table, also those that it has already',
      args: 'TABLE NAME',
      options: {
        'by LIST': 'members to group by; without --by and --every there is one group, all',
        [`every ${PERIODS.join('|')}`]: 'also group by this period',
        'time MEMBER': 'the member with the time for --every; default: the time of arrival',
        'zone NAME': 'the zone for --every, such as Europe/Berlin; default UTC',
        'first-by LIST': 'members to group by before the period, which makes queries for one of their values fast',
        'arrival PERIOD': 'also group by this period of arrival, in UTC, so that an invoice can have a cutoff',
        'sum LIST': 'members to sum',
        'min LIST': 'members whose smallest value is kept',
        'max LIST': 'members whose largest value is kept',
        'latest LIST': 'members whose newest value is kept',
        'own MEMBER=CLAIM': 'let a token with the permission query see the groups whose member equals its claim',
        'where JSON': 'count only the records that meet these conditions, written as for tidemark documents',
        force: 'accept members that the schema does not list',
        remove: 'remove it instead',
      },
      run: async (call) => (await work()).total(call),
    },
    index: {
      summary: 'make filters on these members of records fast; totals do not use it',
      args: 'TABLE LIST',
      options: { force: 'accept members that the schema does not list', remove: 'remove it instead' },
      run: async (call) => (await work()).index(call),
    },
    partition: {
      summary: 'spread a table over 2 to 64 streams for good, one per 150 events a second; this ends its order',
      args: 'TABLE N',
      options: { yes: 'do not ask; needed without a terminal', ...targetOptions('relay') },
      run: async (call) => (await import('./partition.ts')).partition(call),
    },
    documents: {
      summary: 'off keeps only the log and totals, which is faster and smaller; a change rebuilds',
      args: 'TABLE on|off',
      run: async (call) => (await work()).documents(call),
    },
    list: {
      summary: 'show the tables with their ids, indexes and totals',
      run: async (call) => (await work()).list(call),
    },
  },
};
