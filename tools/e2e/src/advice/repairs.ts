// Each repair begins with a billed January and an unbilled February. It does some damage, and follows the advice.
import { randomUUID } from 'node:crypto';
import { cpSync, readdirSync, rmSync } from 'node:fs';
import { UpdateItemCommand } from '@aws-sdk/client-dynamodb';
import { createUnpackedLog } from '@tidemark/op-store/sqlite/testing';
import { THIRD_RELEASE } from '@tidemark/tools-services';
import type { Store } from '../model/model.ts';
import { untilPasses } from '../testing/deployment.ts';
import { buildRelease, current } from '../testing/release.ts';
import { BilledSite, type BilledCall, type Outcome, parseLines, USAGE } from './billed-site.ts';

export interface Repair {
  readonly title: string;
  /** The cause for which February's invoice fails. Null if only another command, or nothing, reports the damage. */
  readonly cause: string | null;
  /** Part of what that invoice prints, or of the output that `damage` returns. */
  readonly message?: RegExp;
  /** A page of the manual, and words with which it gives the repair. Leave it out if `message` matches the fix. */
  readonly manual?: readonly [page: string, words: string];
  readonly store?: Store;
  readonly isSplit?: boolean;
  /** Runs before the services start. */
  prepare?(site: BilledSite): unknown;
  /** Events that are sent before January is billed. They count only if `usage` has them too. */
  readonly early?: readonly BilledCall[];
  /** Bills the time until February, in place of one invoice for January. */
  begin?(site: BilledSite): Promise<Outcome>;
  damage(site: BilledSite): Promise<unknown>;
  /** Options of the invoice that fails. */
  readonly failingOptions?: readonly string[];
  follow?(site: BilledSite): Promise<unknown>;
  /** Options of the invoices after the repair. */
  readonly options?: readonly string[];
  readonly accept?: string;
  /** What must be billed beside the three events of every repair. */
  readonly usage: readonly BilledCall[];
  /** What must be billed too, from another total than `usage`. */
  readonly ofOtherTotals?: readonly BilledCall[];
  /** The `latest` of February's row. */
  readonly latest?: object;
}

/** The causes whose repair another test carries out, with its file and its title. */
export const TESTED_ELSEWHERE: Readonly<Record<string, readonly [file: string, title: string]>> = {
  'held-rebuild': ['tools/e2e/src/fold/held-rebuild.release.spec.ts', 'each of the three fixes ends that'],
  'unreadable-ops': ['tools/e2e/src/fold/held-rebuild.release.spec.ts', 'each of the three fixes ends that'],
  'lost-ops': ['tools/e2e/src/storage/damaged-files.release.spec.ts', 'after a deletion the advice names the loss'],
};

/** The amounts are powers of ten, so a wrong sum shows which event is missing or doubled. */
export function call(id: string, month: number, cents: number, fields: object = {}): BilledCall {
  return { event_id: id, customer: 'acme', time: `2025-0${month}-10`, cents, ...fields };
}

export const JANUARY: BilledCall = call('january', 1, 1);
export const FEBRUARY: BilledCall = call('february', 2, 10);
export const MARCH: BilledCall = call('march', 3, 100);
export const EXTRA: BilledCall = call('extra', 2, 1000);
export const RESENT: BilledCall = { ...EXTRA, event_id: 'extra-2' };
/** Other usage under the id of an earlier event, so it becomes a reject. */
const REUSED = call('february', 2, 10_000, { customer: 'globex' });
const MISTAKE = call('mistake', 2, 100_000, { model: 'large' });
/** It matches the filter that has voided the mistake. */
const CORRECTED = call('mistake-2', 2, 1_000_000, { model: 'large' });

const REPLACE_FLAWED = ['corrections.md', 'Send each whole event again, corrected and with a **new id**'] as const;

export function flawed(cause: string, title: string, flaw: object, message: RegExp): Repair {
  return {
    title,
    cause,
    message,
    manual: REPLACE_FLAWED,
    damage: (site) => site.send({ ...EXTRA, ...flaw }),
    async follow(site) {
      await site.send(RESENT);
      await site.voidEvents({ event_id: [EXTRA.event_id] });
    },
    usage: [RESENT],
  };
}

/** The table also has logins, which never have the field. Another total counts them, so the void must spare them. */
function lacking(cause: string, field: string, values: readonly unknown[]): Repair {
  const calls = values.map((_, at) => call(`lacking-${at}`, 2, 1000 * 10 ** at, { type: 'call' }));
  const totals = { usage: { ...USAGE, where: { type: ['call', null] } }, logins: { by: [], where: { type: 'login' } } };
  return {
    title: `calls without ${field} among other events`,
    cause,
    message: /how to replace them all with an import and a void/,
    manual: REPLACE_FLAWED,
    prepare: (site) => site.define({ totals }),
    damage(site) {
      const login = { ...EXTRA, type: 'login', [field]: undefined };
      return site.send(login, ...calls.map((sound, at) => ({ ...sound, [field]: values[at] })));
    },
    async follow(site) {
      const listed = await listFlawed(site);
      const ids = parseLines<BilledCall>(listed.stdout).map(({ event_id }) => event_id);
      await site.import(ids.map((id) => ({ ...calls.find(({ event_id }) => event_id === id), event_id: `${id}-2` })));
      expect(await site.paste(listed, 'void them with', '--yes')).toMatchObject({ code: 0 });
      expect(JSON.parse(await site.tidemark('query', 'calls', 'logins', '--wait', '--json'))).toEqual({ count: 1 });
    },
    usage: calls,
  };
}

/** Runs the command that February's invoice prints for the cause. */
async function listFlawed(site: BilledSite): Promise<Outcome> {
  const listed = await site.paste(await site.bill(2), 'list them with');
  expect(listed.stderr).toMatch(/import them corrected and with new ids, and void them once that has succeeded/);
  return listed;
}

/** Runs a void with a filter of the user's own, and the `--arrived-to` that the list has printed. */
async function voidByHand(site: BilledSite, { stderr }: Outcome, where: object): Promise<void> {
  const [, arrivedTo] = /spare the corrected ones with --arrived-to (\S+)/.exec(stderr) ?? [];
  const options = [`--where=${JSON.stringify(where)}`, `--arrived-to=${arrivedTo}`, '--reason=replaced', '--yes'];
  await site.tidemark('table', 'void', 'calls', ...options);
}

/** A list of their ids is too long for a void. */
const BATCH = Array.from({ length: 600 }, () => call(randomUUID(), 2, 1000, { model: 'batch' }));
const SNAPSHOT = call('snapshot', 2, 1000, { time: '2025-02-11' });
/** In Berlin, the first is of February and the second of March. */
const AT_MIDNIGHT = [
  call('first', 2, 1000, { time: '2025-01-31T23:30:00Z' }),
  call('second', 3, 10_000, { time: '2025-02-28T23:30:00Z' }),
] as const;

export const usageIn = (zone: string): object => ({
  ...USAGE,
  by: ['customer', { field: 'time', every: 'day', zone }],
});

const OF_EVENTS: readonly Repair[] = [
  flawed('undated', 'an unreadable time', { time: 'soon' }, /send such events again .* new id, and then void/),
  lacking('undated', 'time', [undefined, null, '']),
  lacking('ungrouped', 'customer', [undefined, null, '']),
  lacking('missing', 'cents', [undefined, null]),
  flawed('unreadable', 'an unreadable amount', { cents: '10,00' }, /"cents" is not a number/),
  flawed('misdated', 'a date far ahead', { time: '2099-01-01' }, /send such events again .* new id, and then void/),
  flawed(
    'misdated',
    'a date before the first period',
    { time: '2024-02-10' },
    /resend them with new ids, and then void/,
  ),
  {
    title: 'a daily snapshot without its amount',
    cause: 'missing',
    manual: ['corrections.md', 'If the id contains the day, add a time without an offset'],
    prepare: (site) => site.define({ id_field: ['customer', 'time'] }),
    damage: (site) => site.send({ ...SNAPSHOT, cents: null }),
    async follow(site) {
      const listed = await listFlawed(site);
      expect(await site.import([SNAPSHOT])).toMatchObject({ code: 1 });
      expect(await site.import([{ ...SNAPSHOT, time: '2025-02-11T12:00:00' }])).toMatchObject({ code: 0 });
      expect(await site.paste(listed, 'void them with', '--yes')).toMatchObject({ code: 0 });
    },
    usage: [SNAPSHOT],
  },
  {
    title: '600 unreadable amounts, whose void also matches the corrected events',
    cause: 'unreadable',
    manual: ['corrections.md', '**Give it an `--arrived-to` from before step 2, such as the printed one**'],
    damage: (site) => site.send(...BATCH.map((sound) => ({ ...sound, cents: '1000,00' }))),
    async follow(site) {
      const listed = await listFlawed(site);
      const flawedCalls = parseLines<BilledCall>(listed.stdout);
      await site.import(flawedCalls.map((old) => ({ ...old, event_id: `${old.event_id}-2`, cents: 1000 })));
      await voidByHand(site, listed, { model: 'batch' });
    },
    usage: BATCH,
  },
  {
    title: 'a void by hand in a total with a zone',
    cause: 'unreadable',
    manual: ['corrections.md', '**If the total has a zone, replace each `Z` by its offset on that day**'],
    prepare: (site) => site.define({ totals: { usage: usageIn('Europe/Berlin') } }),
    damage: (site) => site.send(...AT_MIDNIGHT.toReversed().map((sound) => ({ ...sound, cents: 'n/a' }))),
    async follow(site) {
      const [first, second] = AT_MIDNIGHT;
      const listed = await listFlawed(site);
      await site.import([{ ...first, event_id: 'first-2' }]);
      const time = { from: '2025-02-01T00:00+01:00', to: '2025-03-01T00:00+01:00' };
      await voidByHand(site, listed, { cents: ['n/a'], time });
      // The void has spared the event of March, so that month still reports it.
      const march = await site.run('query', 'calls', 'usage', '--from=2025-03-01', '--strict');
      expect(march).toMatchObject({ code: 1, stderr: expect.stringContaining('--accept unreadable=1') });
      const listedInMarch = await site.paste(march, 'list them with');
      await site.import([{ ...second, event_id: 'second-2' }]);
      await voidByHand(site, listedInMarch, { cents: ['n/a'] });
    },
    usage: AT_MIDNIGHT,
  },
  {
    title: 'flawed events that cannot be voided',
    cause: 'missing',
    message: /"cents" is missing/,
    manual: ['corrections.md', 'also post the opposite amounts with its wrong time'],
    prepare: (site) => site.enableRetention(),
    async damage(site) {
      await site.send({ ...EXTRA, cents: undefined }, { ...CORRECTED, event_id: 'ahead', time: '2099-01-01' });
      await site.deleteOps('0.calls');
    },
    follow: (site) => site.send(RESENT, CORRECTED, call('undone', 2, -CORRECTED.cents, { time: '2099-01-01' })),
    accept: 'missing.cents=1,misdated=2',
    usage: [{ ...EXTRA, cents: 0 }, RESENT, CORRECTED],
  },
  {
    title: 'a tie between partitions',
    cause: 'ties',
    message: /send the event with the right amount again with a new id, then void the original/,
    manual: ['invoices.md', '[replace](corrections.md#replace-flawed-events) that event'],
    prepare: (site) => site.define({ partitions: 2, totals: { usage: { ...USAGE, latest: ['seats'] } } }),
    begin: (site) => site.bill(1, ['--first', '--accept=missing.seats']),
    damage: (site) => site.send(...tiedCalls()),
    options: ['--accept=missing.seats'],
    async follow(site) {
      const [right] = tiedCalls();
      await site.send({ ...right, event_id: 'resent' });
      site.define({ void: [{ where: { event_id: 'tied-0' }, arrived_to: new Date().toISOString(), reason: 'a tie' }] });
      const count = tiedCalls().length + 2;
      await untilPasses(async () =>
        expect(await site.tidemark('query', 'calls', 'usage', '--wait', '--json')).toContain(`"count":${count},`),
      );
    },
    usage: tiedCalls(),
    latest: { seats: 0 },
  },
  {
    title: 'two spellings of a customer',
    cause: 'spellings',
    message: /"42" and "42.0", which are the same number[^]*first list both spellings/,
    damage: (site) => site.send({ ...EXTRA, customer: '42' }, { ...CORRECTED, customer: '42.0' }),
    failingOptions: ['--where={"customer":["acme","42"]}'],
    options: ['--where={"customer":["acme","42","42.0"]}'],
    accept: 'spellings=1',
    usage: [
      { ...EXTRA, customer: '42' },
      { ...CORRECTED, customer: '42.0' },
    ],
  },
  {
    title: 'a very long name',
    cause: 'shortened',
    message: /its figures are right/,
    manual: ['invoices.md', 'Accept the cause, because the figures are right'],
    prepare(site) {
      site.by = 'customer,url';
      site.define({ totals: { usage: { ...USAGE, by: [...USAGE.by, 'url'] } } });
    },
    early: [{ ...CORRECTED, url: '/short' }],
    begin: (site) => site.bill(1, ['--first', '--accept=ungrouped.url']),
    damage: (site) => site.send({ ...EXTRA, url: 'q'.repeat(700) }),
    accept: 'shortened=1',
    options: ['--accept=ungrouped.url'],
    usage: [CORRECTED, EXTRA],
  },
  {
    title: 'a refund that the filter of the total leaves out',
    cause: null,
    manual: ['guarantees.md', 'Send any remaining amount with a new id, and then'],
    prepare: (site) => site.define({ totals: { usage: { ...USAGE, where: { cents: { gt: 0 } } } } }),
    damage: (site) => site.send(EXTRA, call('refund', 2, -400)),
    async follow(site) {
      await site.send({ ...RESENT, cents: 600 });
      await site.voidEvents({ event_id: EXTRA.event_id });
    },
    usage: [{ ...RESENT, cents: 600 }],
  },
];

export const filteredBy = (where: object): object => ({ totals: { usage: { ...USAGE, where } } });

/** An export has `cell` for one of the `listed` values. Its second row is rightly left out, and causes no warning. */
function misspelt(title: string, listed: readonly unknown[], cell: string, otherCell: string): Repair {
  return {
    title,
    cause: 'mistyped',
    message: /left out 1 event only because "flag" has another type.*list both spellings/,
    prepare: (site) => site.define(filteredBy({ flag: listed })),
    async damage(site) {
      const rows = [`extra,acme,2025-02-10,1000,${cell}`, `other,acme,2025-02-10,10000,${otherCell}`];
      const imported = await site.importCsv('event_id,customer,time,cents,flag', ...rows);
      expect(imported.stderr).toMatch(/csv:2: warning: .*"flag" has another type.*list both spellings.*\(1 record\)/);
    },
    follow: (site) => site.redefine(filteredBy({ flag: [...listed, cell] })),
    usage: [EXTRA],
  };
}

const REPLACE_MISTYPED = ['invoices.md', 'For a range, or if ops were deleted, [replace the events]'] as const;

function outsideRange(title: string, cents: string): Repair {
  return {
    title,
    cause: 'mistyped',
    message: /only because "cents" has another type/,
    manual: REPLACE_MISTYPED,
    prepare: (site) => site.define(filteredBy({ cents: { gt: 0 } })),
    damage: (site) => site.send({ ...EXTRA, cents }),
    async follow(site) {
      const listed = await listFlawed(site);
      await site.import([RESENT]);
      await voidByHand(site, listed, { cents: [cents] });
    },
    usage: [RESENT],
  };
}

const OF_FILTERS: readonly Repair[] = [
  misspelt('a mistyped boolean', [true, null], 't', 'f'),
  misspelt('a mistyped empty cell', [null], '', 'timeout'),
  misspelt('a mistyped NULL', [null], 'NULL', 'NA'),
  outsideRange('a mistyped amount in a range', '1000'),
  outsideRange('a mistyped amount with an exponent in a range', '1e+03'),
  {
    title: 'a mistyped boolean in a table with deleted ops',
    cause: 'mistyped',
    manual: REPLACE_MISTYPED,
    prepare(site) {
      site.enableRetention();
      site.define(filteredBy({ flag: [true, null] }));
    },
    async damage(site) {
      await site.send({ ...EXTRA, flag: 'TRUE' }, { ...MISTAKE, flag: 'FALSE' });
      await site.deleteOps('0.calls');
    },
    async follow(site) {
      const listed = await site.paste(await site.bill(2), 'list them with');
      expect(listed.stderr).toMatch(/tidemark documents with --records lists the events/);
      const records = await site.tidemark('documents', '0.calls', '--records', '--where={"flag":"TRUE"}');
      await site.import(
        parseLines<BilledCall>(records).map((old) => ({ ...old, event_id: `${old.event_id}-2`, flag: true })),
      );
    },
    accept: 'mistyped.flag=1',
    usage: [RESENT],
  },
  {
    title: 'a mistyped value that is rightly left out',
    cause: 'mistyped',
    message: /always accept it without a count, as in mistyped.flag/,
    prepare: (site) => site.define(filteredBy({ flag: [null] })),
    damage: (site) => site.send({ ...EXTRA, flag: '' }),
    follow: (site) => site.send({ ...MISTAKE, flag: '' }),
    options: ['--accept=mistyped.flag'],
    usage: [],
  },
];

const OF_DEFINITIONS: readonly Repair[] = [
  {
    title: 'a void that ends in the future',
    cause: 'definition',
    message: /set "arrived_to" to a time in the past and raise "revision"/,
    manual: ['invoices.md', 'Change the total or the entry, and raise `revision`'],
    async damage(site) {
      await site.voidEvents({ model: 'large' }, '2099-01-01');
      await site.send(CORRECTED);
    },
    follow: (site) => site.redefine({ void: [{ where: { model: 'large' }, arrived_to: '2025-01-01', reason: 'old' }] }),
    usage: [CORRECTED],
  },
  {
    title: 'a total that 0.2.0 began',
    cause: 'old-format',
    message: /run tidemark fold rebuild 0.calls/,
    manual: ['invoices.md', '`tidemark fold rebuild`'],
    prepare: (site) => createUnpackedLog(site.write('data/relay.sqlite', '')),
    async damage(site) {
      await site.stop(['fold-worker']);
      removeViews(site);
      await site.switchTo(await buildRelease(THIRD_RELEASE), ['fold-worker']);
      await untilPasses(() => site.get('fold-worker', '/v1/streams/0.calls/watermark?min_seq=2&wait=20'));
      await site.switchTo(current, ['fold-worker']);
    },
    follow: (site) => site.tidemark('fold', 'rebuild', '0.calls'),
    usage: [],
  },
  {
    title: 'a renamed field of the filter',
    cause: 'empty',
    message: /check the period, the total's where and the sender/,
    damage: (site) => site.redefine({ totals: { usage: { ...USAGE, where: { event_id: JANUARY.event_id } } } }),
    follow: (site) => site.redefine({ totals: { usage: USAGE } }),
    usage: [],
  },
  {
    title: 'a figure that the total has lost',
    cause: 'changed',
    message: /the total no longer has sum.cents.*: put the figure back into the total/,
    damage: (site) => site.redefine({ totals: { usage: { by: USAGE.by, max: ['cents'] } } }),
    follow: (site) => site.redefine({ totals: { usage: USAGE } }),
    usage: [],
  },
  {
    title: 'a closed period that overlaps the next one',
    cause: 'changed',
    message: /to bill them once, leave out --close-before/,
    early: [{ ...EXTRA, time: '2025-01-31T23:30:00Z' }],
    damage: (site) => site.redefine({ totals: { usage: usageIn('Europe/Berlin') } }),
    failingOptions: ['--close-before=2025-02-01'],
    accept: 'changed=1',
    usage: [EXTRA],
  },
  {
    title: 'a filter that drops a customer',
    cause: 'changed',
    message: /bill that usage in a folder of its own/,
    damage: (site) => site.send({ ...EXTRA, customer: 'globex' }),
    failingOptions: ['--where={"customer":"acme"}'],
    follow: (site) => site.bill(2, ['--where={"customer":"globex"}', '--first'], 'globex'),
    options: ['--where={"customer":"acme"}'],
    accept: 'changed=1',
    usage: [{ ...EXTRA, customer: 'globex' }],
  },
  {
    title: 'an import whose id needs a second column',
    cause: null,
    message: /id_field of the table; .* import all its files with --replace[^]*set "id_field".* with --replace/,
    manual: ['operating/repair.md', 'change the field, and import all files with [`--replace`]'],
    async damage(site) {
      const first = await site.import([JANUARY, FEBRUARY, REUSED]);
      const second = await site.import([JANUARY, FEBRUARY, REUSED], '--id=event_id,customer');
      return first.stderr + second.stderr;
    },
    async follow(site) {
      await site.stop(['ingest']);
      site.define({ id_field: ['event_id', 'customer'] });
      await site.start(['ingest']);
      expect(await site.import([JANUARY, FEBRUARY, REUSED], '--replace', '--yes')).toMatchObject({ code: 0 });
    },
    usage: [REUSED],
  },
];

const OF_UNSTORED: readonly Repair[] = [
  {
    title: 'a reused id',
    cause: 'rejects',
    message: /if their table keeps rejects, only recover those[^]*print --new-ids --skip-retries/,
    manual: ['operating/alerts.md', 'as by default, only recover those'],
    async damage(site) {
      await site.send(REUSED);
      const { stdout, stderr } = await site.run('doctor');
      return stdout + stderr;
    },
    follow: async (site) => site.import(await site.printRejects()),
    accept: 'rejects=1',
    usage: [REUSED],
  },
  {
    title: 'rejects that retention has deleted',
    cause: 'deleted-rejects',
    message: /from tidemark documents .* not also from table rejects print.*; only then clear them/,
    manual: ['operating/repair.md', '.id as $id | .text | fromjson | .event_id = $id'],
    prepare: (site) => site.enableRetention(),
    async damage(site) {
      await site.send(REUSED, { ...EXTRA, event_id: undefined });
      await site.deleteOps('0.calls_rejected');
    },
    async follow(site) {
      const printed = await site.tidemark('documents', '0.calls_rejected', '--records', '--wait');
      const rejects = parseLines<{ id: string; text: string }>(printed);
      await site.import(rejects.map(({ id, text }) => ({ ...JSON.parse(text), event_id: id })));
      await site.tidemark('erase', '0.calls_rejected', '--yes');
    },
    usage: [REUSED, EXTRA],
  },
  {
    title: 'an event that the log cannot hold',
    cause: 'dead-letters',
    message: /replay them; if that fails, send each again with a new id before you drop it/,
    manual: ['operating/running.md', 'import it with a **new id**'],
    store: 'dynamodb',
    damage: (site) => site.send({ ...EXTRA, prompt: 'x'.repeat(450_000) }),
    async follow(site) {
      expect(await site.run('dlq', 'replay', 'all')).toMatchObject({ code: 1 });
      const id = String(JSON.parse(await site.tidemark('dlq', 'list', '--json')).id);
      const { data } = JSON.parse(JSON.parse(await site.tidemark('dlq', 'show', id, '--json')).body);
      await site.import([{ ...data, prompt: undefined, event_id: RESENT.event_id }]);
      await site.tidemark('dlq', 'drop', id);
    },
    usage: [RESENT],
  },
  {
    title: 'a seq that another relay took and never used',
    cause: 'skipped-ops',
    message: /may still arrive in 1 skipped seqs/,
    manual: ['invoices.md', 'Accept the cause, and resend nothing'],
    store: 'dynamodb',
    prepare: (site) => site.set({ FOLD_ADD_ERA_GRACE_SECS: '1' }),
    async damage(site) {
      const takeSeq = new UpdateItemCommand({
        TableName: site.env.RELAY_DYNAMODB_TABLE,
        Key: { stream_id: { S: '0.calls' }, seq: { N: '0' } },
        UpdateExpression: 'ADD next_seq :one',
        ExpressionAttributeValues: { ':one': { N: '1' } },
      });
      await site.servers.client.send(takeSeq);
      await site.send(EXTRA);
    },
    accept: 'skipped-ops=1',
    usage: [EXTRA],
  },
  {
    title: 'an ingest with a stray queue',
    cause: 'queue-losses',
    message: /an ingest with the same id store had events in another broker/,
    manual: ['operating/alerts.md', 'run one more relay with the wrong queue and the right log'],
    store: 'postgres',
    async damage(site) {
      await site.stop(['ingest']);
      site.set({ TIDEMARK_BROKER: 'embedded', TIDEMARK_DATA: site.path('stray') });
      await site.start(['ingest']);
      await site.send(EXTRA);
      await site.stop(['ingest']);
      site.set({ TIDEMARK_BROKER: 'postgres', TIDEMARK_DATA: site.path('data') });
      await site.start(['ingest']);
    },
    async follow(site) {
      const relay = await site.addReplica('relay', { TIDEMARK_BROKER: 'embedded', TIDEMARK_DATA: site.path('stray') });
      await untilPasses(async () => {
        const response = await fetch(`${relay.url}/v1/intake?wait=5`);
        expect(await response.json()).toEqual({ pending: 0 });
      });
      await relay.process.stop();
    },
    accept: 'queue-losses=1',
    usage: [EXTRA],
  },
  {
    title: 'a stray data folder',
    cause: null,
    manual: ['operating/troubleshooting.md', 'First save the events that have arrived in the new folder'],
    async damage(site) {
      await restartWith(site, { TIDEMARK_DATA: site.path('stray') });
      await site.send(FEBRUARY, EXTRA);
    },
    async follow(site) {
      await site.untilFolded();
      const ops = parseLines<{ value: string }>(await site.tidemark('pull', '0.calls', '--json'));
      await restartWith(site, { TIDEMARK_DATA: site.path('data') });
      await site.import(ops.map(({ value }) => JSON.parse(value)));
    },
    usage: [EXTRA],
  },
];

const OF_ERASURES: readonly Repair[] = [
  {
    title: 'an import that leaves voided events out',
    cause: 'changed',
    message: /the table has voids and was erased/,
    manual: ['operating/repair.md', '**Leave out the voided events**'],
    async damage(site) {
      await voidMistake(site);
      await site.eraseAndImport([JANUARY, FEBRUARY, CORRECTED]);
    },
    accept: 'changed=1',
    usage: [CORRECTED],
  },
  {
    title: 'an import that brings a voided event back',
    cause: 'changed',
    message: /void those by id, and then accept this/,
    manual: ['operating/repair.md', 'first void it by its id'],
    async damage(site) {
      await voidMistake(site);
      await site.eraseAndImport([JANUARY, FEBRUARY, MISTAKE, CORRECTED]);
    },
    follow: (site) => site.voidEvents({ event_id: MISTAKE.event_id }),
    accept: 'changed=1',
    usage: [CORRECTED],
  },
  {
    title: 'deleted ops without a backup',
    cause: 'deleted-ops',
    message: /save the rejects, run tidemark erase, and import all events of the table again, except voided ones/,
    manual: ['operating/repair.md', '**It needs your own copy of all events of the table**'],
    prepare: (site) => site.enableRetention(),
    async damage(site) {
      await voidMistake(site);
      await site.send(REUSED);
      await deleteUncounted(site);
    },
    follow: async (site) =>
      site.eraseAndImport([JANUARY, FEBRUARY, CORRECTED, EXTRA, MARCH, ...(await site.printRejects())]),
    accept: 'changed=1',
    usage: [CORRECTED, EXTRA, REUSED],
  },
  {
    title: 'deleted ops that no view has counted',
    cause: 'deleted-ops',
    message: /restore a backup/,
    manual: ['operating/alerts.md', 'both log and views from a backup that has the ops'],
    prepare: (site) => site.enableRetention(),
    async damage(site) {
      await site.deleteOps('0.calls');
      await deleteUncounted(site, () => site.tidemark('backup', 'backup'));
    },
    follow: restoreBackup,
    accept: 'restores=1',
    usage: [EXTRA],
  },
  {
    title: 'deleted ops whose views were lost',
    cause: 'deleted-ops',
    message: /restore a backup/,
    manual: ['operating/alerts.md', 'put back the latest backup of the views'],
    prepare: (site) => site.enableRetention(),
    async damage(site) {
      await site.deleteOps('0.calls');
      await site.tidemark('backup', 'backup');
      await site.send(EXTRA);
      await site.stop(['fold-worker']);
      removeViews(site);
      await site.start(['fold-worker']);
    },
    async follow(site) {
      await site.stop(['fold-worker']);
      removeViews(site);
      cpSync(site.path('backup/views.sqlite'), site.path('data/views.sqlite'));
      await site.start(['fold-worker']);
    },
    usage: [EXTRA],
  },
  {
    title: 'a restore from before a void',
    cause: 'restores',
    message: /send them again, except voided and erased ones/,
    manual: ['operating/backup.md', 'leave its events out of the resend'],
    async damage(site) {
      await site.tidemark('backup', 'backup');
      await voidMistake(site);
      await restoreBackup(site);
    },
    follow: (site) => site.send(FEBRUARY, CORRECTED),
    accept: 'restores=1',
    usage: [CORRECTED],
  },
  {
    title: 'a restore from before an erasure',
    cause: 'restores',
    message: /send them again, except voided and erased ones/,
    manual: ['operating/backup.md', 'resend only the events that came after the erasure'],
    early: [MISTAKE],
    async damage(site) {
      await site.tidemark('backup', 'backup');
      await site.eraseAndImport([JANUARY, FEBRUARY]);
      await site.send(EXTRA);
      await restoreBackup(site);
    },
    async follow(site) {
      await site.eraseAndImport([JANUARY, FEBRUARY]);
      await site.send(EXTRA);
    },
    accept: 'restores=1',
    usage: [EXTRA],
  },
  {
    title: 'an older queue that brings an erased event back',
    cause: 'queue-losses',
    message: /another erasure also takes all later events[^]*again, except voided and erased ones/,
    manual: ['operating/repair.md', '**Another erasure would also take all later events**'],
    async damage(site) {
      await site.stop(['relay']);
      await site.send(MISTAKE);
      await site.stop();
      cpSync(site.path('data/queue'), site.path('older-queue'), { recursive: true });
      await site.start();
      await site.eraseAndImport([JANUARY, FEBRUARY]);
      await site.send(EXTRA);
      await site.untilFolded();
      await site.stop();
      rmSync(site.path('data/queue'), { recursive: true });
      cpSync(site.path('older-queue'), site.path('data/queue'), { recursive: true });
      await site.start();
      await site.untilFolded();
      expect(await site.tidemark('pull', '0.calls')).toContain(MISTAKE.event_id);
      return JSON.stringify(await site.get('ingest', '/readyz'));
    },
    follow: (site) => site.eraseAndImport([JANUARY, FEBRUARY, EXTRA]),
    accept: 'queue-losses=1',
    usage: [EXTRA],
  },
  {
    title: 'an erased record after a return to a former broker',
    cause: null,
    manual: ['operating/retention.md', 'Afterwards the table accepts the same records again'],
    store: 'postgres',
    async damage(site) {
      await site.send(EXTRA);
      await site.untilFolded();
      await restartWith(site, { TIDEMARK_BROKER: 'nats', NATS_URL: site.servers.nats });
      await site.eraseAndImport([JANUARY, FEBRUARY]);
      await site.untilFolded();
      await restartWith(site, { TIDEMARK_BROKER: 'postgres', NATS_URL: '' });
    },
    follow: (site) => site.send(EXTRA, FEBRUARY),
    usage: [EXTRA],
  },
  {
    title: 'a wrong erasure',
    cause: 'changed',
    message: /the table has voids and was erased/,
    manual: ['operating/repair.md', 'Repeat the last two commands for `0.rides_rejected`'],
    async damage(site) {
      await site.send(REUSED);
      await voidMistake(site);
      await site.untilFolded();
      await site.tidemark('backup', 'backup');
      await site.send(EXTRA);
      await site.tidemark('erase', 'calls', '--yes');
    },
    async follow(site) {
      await using copy = new BilledSite(null);
      await copy.tidemark('restore', site.path('backup'), '--leave-archive');
      await copy.start(['relay']);
      for (const stream of ['0.calls', '0.calls_rejected'])
        await site.tidemark('push', stream, site.write('ops.ndjson', await copy.tidemark('pull', stream, '--json')));
      await site.send(CORRECTED, EXTRA);
      await site.import(await site.printRejects());
    },
    accept: 'changed=1,rejects=1',
    usage: [REUSED, CORRECTED, EXTRA],
  },
];

export const REPAIRS: readonly Repair[] = [
  ...OF_EVENTS,
  ...OF_FILTERS,
  ...OF_DEFINITIONS,
  ...OF_UNSTORED,
  ...OF_ERASURES,
];

/** Enough events of one time to reach both partitions. The first has the right number of seats. */
function tiedCalls(): BilledCall[] {
  return Array.from({ length: 6 }, (_, seats) => call(`tied-${seats}`, 2, 1000, { time: '2025-02-20', seats }));
}

function removeViews(site: BilledSite): void {
  for (const name of readdirSync(site.path('data')))
    if (name.startsWith('views.sqlite')) rmSync(site.path(`data/${name}`));
}

async function restartWith(site: BilledSite, settings: NodeJS.ProcessEnv): Promise<void> {
  await site.stop();
  site.set(settings);
  await site.start();
}

async function voidMistake(site: BilledSite): Promise<void> {
  await site.send(MISTAKE);
  await site.voidEvents({ model: 'large' });
  await site.send(CORRECTED);
}

/** Retention deletes `EXTRA` while the fold-worker is down, and no longer registered. */
async function deleteUncounted(site: BilledSite, beforeDeletion?: () => Promise<unknown>): Promise<void> {
  await site.untilFolded();
  await untilPasses(async () => expect(await site.tidemark('log', 'readers')).toMatch(/registered folds: fold/));
  await site.stop(['fold-worker']);
  await site.send(EXTRA, MARCH);
  await beforeDeletion?.();
  await site.tidemark('log', 'readers', '--remove', 'fold');
  await site.deleteOps('0.calls');
  await site.start(['fold-worker']);
}

async function restoreBackup(site: BilledSite): Promise<void> {
  await site.stop();
  await site.tidemark('restore', 'backup', '--replace');
  await site.start();
}
