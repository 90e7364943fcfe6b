// The actions of the billing sequences. Most mishaps are billed at once, so that each must fail an invoice by itself.
//
// Each record's amount is another power of ten, so the digits of a sum show how often each was billed.
//
// - Mishaps: a reused id; a retry with a later time; a refused record in a batch; a refused batch; a record without a
//   customer, an amount, an id, a field of the filter or a usable time; a sender that stops or renames a field; a file
//   that overlaps stored rows; a filter that leaves usage out; a void; an erasure; a restore.
// - Honest: late events; true repeats; a second total; a declared free tier; a flawed record that is dated after the
//   period; closing periods; kills; a split; a move; the upgrade.
//
// When an invoice fails for rejects, the test imports the output of the suggested command, except in every third
// period. After any failure, the test gives the `--accept` that the message suggests, and that run must pass. This
// excuses only the records that were in trouble by then, never a sound one. So that one mishap cannot hide another,
// most are billed at once, and the suggested counts must add up to at least the number of mishaps that cost usage.
//
// The sequences stay within the guarantees. Their sender stops only for a whole period of a folder without `--where`.
import { strict as assert } from 'node:assert';
import { until } from '@tidemark/kernel/testing';
import type { Deployment } from '../testing/deployment.ts';
import { SERVICES } from '../testing/fixture.ts';
import { ACTIONS, type Action, type Pick } from './actions.ts';
import * as rules from './ledger.ts';
import { CUSTOMERS, type Filter, type Flaw, type UsageLedger, type Usage, addRecord, currentPeriod } from './ledger.ts';
import { bill, buildFreeRecord, reviseMeter, runInvoice, send, settle, writeMeter } from './meter.ts';
import { type Model, STORES } from './model.ts';

const FILTERS: readonly Filter[] = [null, ['acme'], ['acme', 'globex'], ['globex', 'initech'], CUSTOMERS];

const hasRecords = ({ ledger }: Model): boolean => ledger.records.length > 0;
const hasInvoice = ({ ledger }: Model): boolean => currentPeriod(ledger) > 0;
const keptOf = ({ records }: UsageLedger): Usage[] => records.filter(({ fate }) => fate === 'kept');
const isStored = ({ flaw }: Usage): boolean => flaw !== 'reused id' && flaw !== 'amount as text';
const customersOf = ({ filter }: UsageLedger): readonly string[] => filter ?? CUSTOMERS;

/** Two times in three, an invoice follows the action. */
function thenBilled(action: Action): Action {
  return {
    ...action,
    async run(model, site, pick) {
      const isBilled = pick([true, true, false]);
      await action.run(model, site, pick);
      if (isBilled) await invoice(model, site, pick);
    },
  };
}

function sendingFlawed(flaws: readonly Flaw[], weight: number): Action {
  return { weight, isConcurrent: true, run: (model, site, pick) => sendFlawed(model, site, pick, pick(flaws)) };
}

/** A mishap of a sender, once in a sequence, because events without an id leave only one reject a day. */
function reportedOnce(mishap: string, cause: (like: Usage, site: Deployment) => Promise<unknown>): Action {
  return {
    weight: 2,
    isPossible: (model) => model.meter.isSender && !model.meter.reported.has(mishap),
    async run(model, site, pick) {
      const record = addRecord(model.ledger, { customer: pick(customersOf(model.ledger)) });
      await send(model, site, [record]);
      await cause(record, site);
      model.meter.reported.add(mishap);
      model.ledger.incidents.push(mishap);
      assert.ok(await bill(model, site), `${mishap} was not reported`);
    },
  };
}

export const BILLING_ACTIONS: Readonly<Record<string, Action>> = {
  post: {
    weight: 2,
    isConcurrent: true,
    run(model, site, pick) {
      const { ledger } = model;
      const period = currentPeriod(ledger) + pick([0, 0, 1]);
      const isBillable = pick([true, true, false]);
      const records = [{ period }, { isBillable }].map((fields) =>
        addRecord(ledger, { customer: pick(CUSTOMERS), ...fields }),
      );
      return send(model, site, records);
    },
  },
  'post late': { weight: 2, isConcurrent: true, isPossible: hasInvoice, run: postLate },
  repeat: {
    weight: 2,
    isConcurrent: true,
    isPossible: ({ ledger }) => keptOf(ledger).length > 0,
    run(model, site, pick) {
      const records = keptOf(model.ledger);
      return send(model, site, records.slice(-pick([1, 4, Infinity])));
    },
  },
  invoice: { weight: 3, isConcurrent: true, run: invoice },
  'add a chart': thenBilled({
    async run(model, site, pick) {
      await postUsage(model, site, pick);
      model.meter.charts++;
      await reviseMeter(model.meter, site);
      if (hasInvoice(model)) await postLate(model, site, pick);
    },
  }),
  'use a free tier': thenBilled({
    isConcurrent: true,
    run(model, site) {
      model.ledger.hasFreeTier = true;
      return send(model, site, [addRecord(model.ledger, { customer: null })]);
    },
  }),
  close: {
    isConcurrent: true,
    isPossible: hasInvoice,
    run(model, site, pick) {
      const { ledger } = model;
      ledger.closedBefore = Math.max(ledger.closedBefore, currentPeriod(ledger) - pick([1, 0, 2]));
      return invoice(model, site, pick);
    },
  },
  'reuse an id': thenBilled(sendingFlawed(['reused id'], 2)),
  'post a refused record': thenBilled(sendingFlawed(['amount as text'], 2)),
  'omit the customer': thenBilled(sendingFlawed(['no customer'], 2)),
  'post a flawed record': thenBilled(sendingFlawed(['unreadable time', 'unset clock', 'no amount'], 3)),
  'omit a field of the filter': thenBilled(sendingFlawed(['renamed field'], 2)),
  'post a plausible flaw': thenBilled(sendingFlawed(['next year', 'no seats'], 2)),
  'have a batch refused': reportedOnce('a refused batch', async (_record, site) => {
    const headers = { 'content-type': 'text/plain' };
    assert.equal((await site.fetch('ingest', '/v1/in/0/meter', { body: [], headers })).status, 415);
  }),
  'omit the id': reportedOnce('a record without an id', (record, site) =>
    site.post('ingest', '/v1/in/0/meter', { body: buildFreeRecord(record) }),
  ),
  'import an overlapping file': { run: importOverlapping },
  'retry with a later time': { weight: 2, isConcurrent: true, run: retryLater },
  'stop the sender': { weight: 2, isPossible: canNoticeSilence, run: stopSender },
  'change the filter': {
    weight: 3,
    isConcurrent: true,
    async run(model, site, pick) {
      const { ledger } = model;
      if (pick([false, true])) await postUsage(model, site, pick);
      const others = FILTERS.filter((filter) => filter !== ledger.filter);
      ledger.filter = pick([others[0] ?? null, pick(others)]);
      await invoice(model, site, pick);
    },
  },
  void: thenBilled({
    weight: 3,
    isPossible: (model) => keptOf(model.ledger).some(isStored),
    run: voidRecord,
  }),
  erase: thenBilled({
    isPossible: hasRecords,
    async run(model, site) {
      await site.tidemark('erase', 'meter', '--yes');
      rules.erase(model.ledger);
    },
  }),
  'back up': { isPossible: hasRecords, run: backUp },
  restore: thenBilled({ weight: 2, run: restore }),
  'resend what was lost': {
    weight: 2,
    isConcurrent: true,
    isPossible: ({ ledger }) => ledger.records.some(({ fate }) => fate === 'lost'),
    run: (model, site) => send(model, site, rules.resendLost(model.ledger)),
  },
  kill: {
    isConcurrent: true,
    async run(model, site, pick) {
      const name = pick(SERVICES);
      await Promise.all([postUsage(model, site, pick), site.kill(name).then(() => site.start([name]))]);
    },
  },
  split: {
    isPossible: ({ meter }) => !meter.isSplit,
    async run({ meter }, site) {
      await site.stop(['ingest']);
      meter.isSplit = true;
      writeMeter(meter, site);
      await site.start(['ingest']);
    },
  },
  'move to another store': {
    isPossible: (model) => hasRecords(model) && model.stores.length < STORES.length - 1,
    run: ACTIONS['move to another store']!.run,
  },
  upgrade: { ...ACTIONS.upgrade!, weight: 6 },
};

/** Bills one more period, and every later one that has a record. */
export async function finishBilling(model: Model, site: Deployment): Promise<void> {
  const lastPeriod = Math.max(0, ...model.ledger.records.map(({ period }) => period));
  const pickFirst: Pick = (options) => options[0]!;
  do await invoice(model, site, pickFirst);
  while (currentPeriod(model.ledger) <= lastPeriod);
}

/** The period always has usage. */
async function invoice(model: Model, site: Deployment, pick: Pick): Promise<void> {
  await postUsage(model, site, pick);
  await bill(model, site);
}

function postUsage(model: Model, site: Deployment, pick: Pick): Promise<void> {
  const selected = customersOf(model.ledger);
  const customers = pick([[pick(selected)], selected]);
  const records = customers.map((customer) => addRecord(model.ledger, { customer }));
  return send(model, site, records);
}

function postLate(model: Model, site: Deployment, pick: Pick): Promise<void> {
  const period = Math.max(0, currentPeriod(model.ledger) - pick([1, 1, 2, 4]));
  return send(model, site, [addRecord(model.ledger, { customer: pick(CUSTOMERS), period })]);
}

/** The flawed record is in a batch with a sound one. It may be late, or dated after the next invoice's period. */
function sendFlawed(model: Model, site: Deployment, pick: Pick, flaw: Flaw): Promise<void> {
  const { ledger } = model;
  // These records are in no period of the total, so the next invoice reports them.
  const hasTime = !['unreadable time', 'unset clock', 'next year', 'renamed field'].includes(flaw);
  const shift = pick([0, 0, -1, 1]);
  const period = Math.max(0, currentPeriod(ledger) + (hasTime ? shift : 0));
  const sound = addRecord(ledger, { customer: pick(customersOf(ledger)) });
  const known = keptOf(ledger).filter(isStored);
  const { id } = pick([sound, pick(known)]);
  const customer = flaw === 'no customer' ? null : pick(customersOf(ledger));
  const flawed = addRecord(ledger, { customer, period, flaw, ...(flaw === 'reused id' && { id }) });
  return send(model, site, [sound, flawed]);
}

/** The retried batch may have a record under a reused id, whose two rejects then repeat each other. */
async function retryLater(model: Model, site: Deployment, pick: Pick): Promise<void> {
  const { ledger } = model;
  const customer = pick(customersOf(ledger));
  const sound = addRecord(ledger, { customer });
  const batch = [sound];
  if (pick([false, true])) batch.push(addRecord(ledger, { customer, id: sound.id, flaw: 'reused id' }));
  await send(model, site, batch);
  await send(model, site, batch, { isStampedLater: true });
  ledger.incidents.push('a retry with a later time');
  assert.ok(await bill(model, site), 'a retry with a later time was not reported');
}

/** The file continues the day of a posted record, which looks like a restated export until its marker is removed. */
async function importOverlapping(model: Model, site: Deployment, pick: Pick): Promise<void> {
  const record = addRecord(model.ledger, { customer: pick(customersOf(model.ledger)) });
  await send(model, site, [record]);
  const file = site.write('hour.ndjson', { ...buildFreeRecord(record), file: record.digit });
  const command = ['ingest', file, '--table=meter', '--id=whole-row'];
  const outcomes = [await site.run(...command), await runInvoice(model.ledger, site, null)];
  assert.deepEqual(
    outcomes.map(({ code, stderr }) => [code, stderr.includes('--accept overlap')]),
    [
      [1, true],
      [1, true],
    ],
  );
  await site.tidemark(...command, '--accept=overlap');
  await site.tidemark('consumers', 'remove', '0.meter', 'restated-rows');
}

/** Only a whole period without events is noticed, after one with events, in a folder for all customers. */
function canNoticeSilence(model: Model): boolean {
  const { filter, filters, records } = model.ledger;
  const period = currentPeriod(model.ledger);
  const isUnfiltered = filter === null && filters.at(-1) === null;
  const hadUsage = model.meter.silentPeriod !== period - 1;
  const isSilent = records.every((record) => record.period !== period);
  return isUnfiltered && hadUsage && isSilent;
}

/** For a whole period the sender sends nothing, or renames the field by which the total selects records. */
async function stopSender(model: Model, site: Deployment, pick: Pick): Promise<void> {
  const { ledger, meter } = model;
  if (pick([true, false])) await send(model, site, [addRecord(ledger, { customer: 'acme', flaw: 'renamed field' })]);
  meter.silentPeriod = currentPeriod(ledger);
  ledger.incidents.push('a silent sender');
  assert.ok(await bill(model, site), 'a period without usage was billed without --accept');
}

/**
 * Voids a record, by preference one whose flaw was accepted. The sender then often makes that mistake again. The entry
 * is written into the file, because the command waits a minute.
 */
async function voidRecord(model: Model, site: Deployment, pick: Pick): Promise<void> {
  const { ledger, meter } = model;
  const stored = keptOf(ledger).filter(isStored);
  const accepted = stored.filter(({ flaw, isExcused }) => isExcused && flaw !== null && flaw !== 'renamed field');
  const record = pick(pick([accepted, accepted, stored].filter(({ length }) => length > 0)));
  const endMs = Date.now() + 1;
  await until(() => Date.now() > endMs);
  const hasList = meter.voids.length % 3 !== 1;
  const { where, records } = hasList
    ? selectByList(record, stored)
    : { where: { request: record.digit }, records: [record] };
  meter.voids.push({ where, arrivedTo: new Date(endMs).toISOString() });
  for (const voided of records) voided.fate = 'voided';
  ledger.incidents.push('a void');
  await reviseMeter(meter, site);
  if (record.flaw !== null && accepted.includes(record) && pick([true, true, false]))
    await sendFlawed(model, site, pick, record.flaw);
}

/** Selects all records that lack the same field as this one, or else this one and the newest. */
function selectByList(record: Usage, stored: readonly Usage[]): { where: object; records: Usage[] } {
  if (record.flaw === 'no amount')
    return { where: { billable: true, amount: [null] }, records: stored.filter(({ flaw }) => flaw === 'no amount') };
  if (record.customer === null)
    return {
      where: { billable: true, customer: [null, ''] },
      records: stored.filter(({ customer }) => customer === null),
    };
  const records = [record, ...stored.slice(-1)];
  return { where: { request: records.map(({ digit }) => digit) }, records };
}

async function backUp(model: Model, site: Deployment, pick: Pick): Promise<void> {
  await ACTIONS['back up']!.run(model, site, pick);
  rules.backUp(model.ledger);
}

/** It loses usage of the running period, which no invoice has yet. */
async function restore(model: Model, site: Deployment, pick: Pick): Promise<void> {
  if (model.backup === null) {
    await postUsage(model, site, pick);
    await settle(model, site);
    await backUp(model, site, pick);
  }
  await postUsage(model, site, pick);
  await settle(model, site);
  await ACTIONS.restore!.run(model, site, pick);
  rules.restore(model.ledger);
  if (pick([false, false, true])) await send(model, site, rules.resendLost(model.ledger));
}
