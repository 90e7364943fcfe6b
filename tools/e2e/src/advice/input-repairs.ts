// The repairs after input that would be billed wrongly without a check. Each runs on every store, and on a split table.
import { type BilledSite, type BilledCall, type Outcome, parseLines, USAGE } from './billed-site.ts';
import { call, EXTRA, FEBRUARY, filteredBy, flawed, JANUARY, type Repair, RESENT } from './repairs.ts';

const OTHER = call('other', 2, 10_000);
const inDays = (days: number): string => new Date(Date.now() + days * 86_400_000).toISOString();
const onDay = (day: number, cents: number): BilledCall => call('', 2, cents, { time: `2025-02-${day}` });

function importRows(site: BilledSite, calls: readonly BilledCall[], ...options: string[]): Promise<Outcome> {
  const rows = calls.map(({ customer, time, cents }) => `${customer},${time},${cents}\n`);
  const file = site.write('export.csv', `customer,time,cents\n${rows.join('')}`);
  return site.run('ingest', file, '--table=calls', '--id=whole-row', ...options);
}

/** The second export lacks a row of the first. Returns what its import and February's invoice print. */
async function importOverlapping(
  site: BilledSite,
  first: readonly BilledCall[],
  second: readonly BilledCall[],
): Promise<string> {
  expect(await importRows(site, first)).toMatchObject({ code: 0 });
  const outcomes = [await importRows(site, second), await site.bill(2)];
  expect(outcomes).toMatchObject([{ code: 1 }, { code: 1, stdout: '' }]);
  return outcomes.map(({ stderr }) => stderr).join('');
}

async function importRefused(site: BilledSite, calls: readonly BilledCall[]): Promise<string> {
  const { code, stderr } = await importRows(site, calls);
  expect(code).toBe(1);
  return stderr;
}

const RESTATED = /^restated-rows .*--accept overlap.*complete export of every month with --replace/ms;
const FIVE_DAYS = [11, 12, 13, 14, 15].map((day) => onDay(day, 1000));

const OF_IMPORTS: readonly Repair[] = [
  {
    title: 'a restated export',
    cause: null,
    message: RESTATED,
    damage: (site) => importOverlapping(site, [onDay(11, 1000), onDay(12, 400)], [onDay(11, 1000), onDay(12, 10_000)]),
    async follow(site) {
      const calls = [JANUARY, FEBRUARY, onDay(11, 1000), onDay(12, 10_000)];
      expect(await importRows(site, calls, '--replace', '--yes')).toMatchObject({ code: 0 });
    },
    usage: [onDay(11, 1000), onDay(12, 10_000)],
  },
  {
    title: 'files that continue a day',
    cause: null,
    message: /--accept overlap.*if no row counts twice, run: tidemark consumers remove/s,
    damage: (site) => importOverlapping(site, [onDay(11, 1000)], [onDay(11, 10_000)]),
    async follow(site) {
      expect(await importRows(site, [onDay(11, 100_000)], '--accept=overlap')).toMatchObject({
        code: 0,
        stderr: expect.not.stringContaining('warning'),
      });
      // The job's next file says nothing about the one that has left the marker.
      const { stderr } = await site.bill(2);
      const remove = /run: tidemark (consumers remove .*)/.exec(stderr)![1]!;
      expect(await site.run(...remove.split(' '))).toMatchObject({ code: 0 });
    },
    usage: [onDay(11, 1000), onDay(11, 10_000), onDay(11, 100_000)],
  },
  {
    title: 'a last row of sums',
    cause: null,
    message: /remove it from the file.*\nnothing was stored/,
    damage: (site) => importRefused(site, [...FIVE_DAYS, onDay(28, 5000)]),
    follow: (site) => importRows(site, FIVE_DAYS),
    usage: FIVE_DAYS,
  },
  {
    title: 'a last row that only looks like sums',
    cause: null,
    message: /if the file is right as it is, give --accept sums/,
    damage: (site) => importRefused(site, [...FIVE_DAYS, onDay(28, 5000)]),
    follow: (site) => importRows(site, [...FIVE_DAYS, onDay(28, 5000)], '--accept=sums'),
    usage: [...FIVE_DAYS, onDay(28, 5000)],
  },
];

/** Gives the table these members, and each event the fields that it does not set itself. */
function having(fields: object, members: object): (site: BilledSite) => void {
  return (site) => {
    site.complete = (event) => ({ ...fields, ...event });
    site.define(members);
  };
}

const ONLY_OK = having({ type: 'call', status: 'ok' }, filteredBy({ status: 'ok' }));

const OF_FIELDS: readonly Repair[] = [
  {
    title: 'one event without the field of the filter',
    cause: 'unfiltered',
    message: /send them again with that field and new ids/,
    prepare: ONLY_OK,
    damage: (site) => site.send({ ...EXTRA, status: undefined, state: 'ok' }, { ...OTHER, status: 'failed' }),
    async follow(site) {
      const { stdout } = await site.paste(await site.bill(2), 'list them with');
      await site.import(
        parseLines<BilledCall>(stdout).map((old) => ({ ...old, event_id: `${old.event_id}-2`, status: 'ok' })),
      );
    },
    accept: 'unfiltered.status=1',
    usage: [RESENT],
  },
  {
    title: 'a flag that is left out for no',
    cause: 'unfiltered',
    message: /always accept it without a count, as in unfiltered.status/,
    prepare: ONLY_OK,
    damage: (site) => site.send({ ...EXTRA, status: undefined }),
    follow: (site) => site.send({ ...OTHER, status: undefined }),
    options: ['--accept=unfiltered.status'],
    usage: [],
  },
  {
    title: 'events of another type without the field of the filter',
    cause: 'unfiltered',
    message: /add the type of the counted events to "where"/,
    prepare: ONLY_OK,
    damage: (site) => site.send({ ...EXTRA, type: 'login', status: undefined }),
    follow: (site) => site.redefine(filteredBy({ type: 'call', status: 'ok' })),
    usage: [],
  },
  {
    title: 'a boolean under a filter that spells it',
    cause: 'mistyped',
    message: /list both spellings/,
    prepare: having({ billable: 't' }, filteredBy({ billable: 't' })),
    damage: (site) => site.send({ ...EXTRA, billable: true }, { ...OTHER, billable: false }),
    follow: (site) => site.redefine(filteredBy({ billable: ['t', true] })),
    usage: [EXTRA],
  },
  {
    ...flawed('missing', 'a renamed level', { seats: undefined, licences: 50 }, /"seats" is missing/),
    prepare: having({ seats: 5 }, { totals: { usage: { ...USAGE, latest: ['seats'] } } }),
    async follow(site) {
      await site.send({ ...RESENT, seats: 50, time: '2025-02-11' });
      await site.voidEvents({ event_id: [EXTRA.event_id] });
    },
    latest: { seats: 50 },
  },
  {
    title: 'anonymous users',
    cause: 'ungrouped',
    message: /always accept it without a count, as in ungrouped.user/,
    prepare: having({ user: 'u1' }, { totals: { usage: { ...USAGE, by: [...USAGE.by, 'user'] } } }),
    begin: (site) => site.bill(1, ['--first', '--distinct=user']),
    damage: (site) => site.send({ ...EXTRA, user: '' }),
    options: ['--accept=ungrouped.user'],
    usage: [EXTRA],
  },
  {
    title: 'an added sum beside an optional amount',
    cause: 'changed',
    message: /always accept it without a count, as in changed.requests/,
    prepare: having({ requests: 0 }, { totals: { usage: { ...USAGE, sum: ['cents', 'purges'] } } }),
    begin: (site) => site.bill(1, ['--first', '--accept=missing.purges']),
    async damage(site) {
      await site.redefine({ totals: { usage: { ...USAGE, sum: ['cents', 'purges', 'requests'] } } });
      await site.send(call('late', 1, 1000));
    },
    failingOptions: ['--accept=missing.purges'],
    // The changed total needs one review. After that, a late event would raise the question again.
    async follow(site) {
      expect(await site.bill(2, ['--accept=missing.purges,changed.requests,changed=1'])).toMatchObject({ code: 0 });
      // February's rows are printed once more.
      site.credit(site.billed.slice(1));
      await site.send(call('later', 1, 10_000));
    },
    options: ['--accept=missing.purges,changed.requests'],
    usage: [call('late', 1, 1000), call('later', 1, 10_000)],
  },
  {
    title: 'a rare spelling of a customer',
    cause: 'spellings',
    message: /1\.2e\+07[^]*first list both spellings/,
    // Between the two spellings lie more groups than a query reads before it jumps.
    early: Array.from({ length: 80 }, (_, nth) =>
      call(`idle-${nth}`, 2, 0, { customer: `1.${1 + 2 * (nth % 2)}x${nth}` }),
    ),
    begin: (site) => site.bill(1, ['--first', '--where={"customer":["acme","12000000"]}']),
    damage: (site) => site.send({ ...EXTRA, customer: '1.2e+07' }),
    failingOptions: ['--where={"customer":["acme","12000000"]}'],
    options: ['--where={"customer":["acme","12000000","1.2e+07"]}'],
    usage: [{ ...EXTRA, customer: '1.2e+07' }],
  },
];

/** Lets a fold-worker name the periods of Tokyo as if its offset were +10:00. */
const OLD_RULES = `Intl.DateTimeFormat = new Proxy(Intl.DateTimeFormat, {
  construct: (Format, [locale, options]) =>
    new Format(locale, options?.timeZone === 'Asia/Tokyo' ? { ...options, timeZone: 'Etc/GMT-10' } : options),
});`;
const BEFORE_MIDNIGHT = call('before-midnight', 2, 1000, { time: '2025-02-28T14:30:00Z' });

const OF_TIMES: readonly Repair[] = [
  flawed('misdated', 'a clock with the next year', { time: inDays(300) }, /new id, and then void/),
  {
    title: 'annual renewals',
    cause: 'misdated',
    message: /always accept misdated.ahead/,
    damage: (site) => site.send(call('renewal', 2, 0, { time: inDays(300) })),
    follow: (site) => site.send(call('next-renewal', 2, 0, { time: inDays(360) })),
    options: ['--accept=misdated.ahead'],
    usage: [],
  },
  {
    ...flawed('misdated', 'an early date after a void of as many old events', {}, /1 event that arrived since/),
    early: [call('old', 1, 10_000, { time: '2024-12-01' })],
    async damage(site) {
      await site.voidEvents({ event_id: 'old' });
      await site.send({ ...EXTRA, time: '2024-02-10' });
    },
  },
  {
    title: 'new rules of a time zone',
    cause: 'zone-rules',
    message: /repair it with: tidemark fold rebuild 0.calls/,
    prepare: (site) =>
      site.define({
        totals: { usage: { ...USAGE, by: ['customer', { field: 'time', every: 'hour', zone: 'Asia/Tokyo' }] } },
      }),
    async damage(site) {
      await site.stop(['fold-worker']);
      site.set({ NODE_OPTIONS: `--require=${site.write('old-rules.cjs', OLD_RULES)}` });
      await site.start(['fold-worker']);
      await site.send(BEFORE_MIDNIGHT, { ...OTHER, time: '2025-02-20' });
      await site.untilFolded();
      await site.stop(['fold-worker']);
      site.set({ NODE_OPTIONS: '' });
      await site.start(['fold-worker']);
    },
    follow: (site) => site.tidemark('fold', 'rebuild', '0.calls'),
    usage: [BEFORE_MIDNIGHT, OTHER],
  },
];

function withSender(
  format: string,
  idField: string | string[],
  idOf: (id: string) => object,
): (site: BilledSite) => void {
  return (site) => {
    site.complete = (event) => ({ ...event, ...idOf(event.event_id) });
    site.define({ sender: { format }, id_field: idField });
  };
}

async function deliver(site: BilledSite, body: string, headers: object = {}): Promise<number> {
  const request = { method: 'POST', body, headers: { 'content-type': 'application/json', ...headers } };
  const response = await fetch(`${site.urls.ingest}/v1/in/0/calls`, request);
  await response.arrayBuffer();
  return response.status;
}

const SEGMENT = withSender('segment', 'messageId', (messageId) => ({ messageId }));
const batchOf = (event: BilledCall, messageId: string): string => JSON.stringify({ batch: [{ ...event, messageId }] });
const SOURCE = '/teams/north%20west';

const OF_SENDERS: readonly Repair[] = [
  {
    title: 'a reused id of Segment',
    cause: 'rejects',
    message: /review and import the output of: tidemark table rejects/,
    prepare: SEGMENT,
    damage: (site) => deliver(site, batchOf(EXTRA, FEBRUARY.event_id)),
    async follow(site) {
      const { stdout } = await site.paste(await site.bill(2), 'import the output of');
      expect(await site.import(parseLines(stdout))).toMatchObject({ code: 0 });
    },
    accept: 'rejects=1',
    usage: [EXTRA],
  },
  {
    title: 'batches that were refused without their bodies',
    cause: 'rejects',
    message: /fix the sender, and send the events of those days again/,
    prepare: SEGMENT,
    async damage(site) {
      expect(await deliver(site, batchOf(EXTRA, 'a').replace('1000', 'NaN'))).toBe(400);
      expect(await deliver(site, batchOf(OTHER, 'b'), { 'content-encoding': 'deflate' })).toBe(415);
    },
    async follow(site) {
      const printed = await site.run('table', 'rejects', 'calls', 'print');
      expect(printed).toMatchObject({ code: 1, stdout: '', stderr: expect.stringContaining('left out 2 rejects') });
      await deliver(site, batchOf(EXTRA, 'a'));
      await deliver(site, batchOf(OTHER, 'b'));
    },
    accept: 'rejects=2',
    usage: [EXTRA, OTHER],
  },
  {
    title: 'a sender without ids',
    cause: 'rejects',
    message: /stored events without an id.*"require_id".*set it to false if they have none/,
    prepare: (site) => site.define({ require_id: undefined }),
    damage: (site) => site.send({ ...EXTRA, event_id: undefined }),
    async follow(site) {
      expect((await site.bill(2)).stderr).not.toMatch(/unbilled|table rejects/);
      expect(await site.run('table', 'rejects', 'calls', 'print')).toMatchObject({ code: 0, stdout: '' });
      await site.stop(['ingest']);
      site.define({ require_id: false });
      await site.start(['ingest']);
      // Ingest would leave a new reject after this erasure, if it still reported such events.
      await site.tidemark('erase', '0.calls_rejected', '--yes');
      await site.send({ ...OTHER, event_id: undefined });
    },
    usage: [EXTRA, OTHER],
  },
  {
    title: 'a CloudEvent with an escape, live and from a file',
    cause: null,
    manual: ['protocol/senders.md', 'counts once in both modes'],
    prepare: withSender('cloudevents', ['source', 'id'], (id) => ({ source: 'api', id })),
    async damage(site) {
      const attributes = {
        specversion: '1.0',
        id: 'e',
        source: SOURCE,
        customer: 'acme',
        time: EXTRA.time,
        cents: '1000',
      };
      const headers = Object.entries(attributes).map(([name, value]) => [`ce-${name}`, value]);
      expect(await deliver(site, '', Object.fromEntries(headers))).toBe(200);
      expect(await site.import([attributes])).toMatchObject({
        code: 0,
        stdout: expect.stringMatching(/duplicates +1/),
      });
    },
    usage: [EXTRA],
  },
];

export const INPUT_REPAIRS: readonly Repair[] = [...OF_IMPORTS, ...OF_FIELDS, ...OF_TIMES, ...OF_SENDERS];
