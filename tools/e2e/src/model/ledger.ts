// What a sender knows about its usage, and what it may expect of the invoices. Like model.ts it imports nothing of the
// product, and it knows none of the causes for which an invoice fails. There are three rules:
//
// 1. A record that got a 200, and whose period was billed, is in the invoices once, or an invoice has failed for it.
// 2. A period with usage and without a mishap is billed without `--accept`.
// 3. The advice of a failed invoice recovers the usage under reused ids, except what the operator has dismissed.

export const CUSTOMERS: readonly string[] = ['acme', 'globex', 'initech'];

/** The mistakes of a sender. Each gets a 200. */
export type Flaw =
  | 'reused id'
  | 'amount as text'
  | 'no amount'
  | 'no customer'
  | 'unreadable time'
  | 'unset clock'
  | 'next year'
  | 'no seats'
  | 'renamed field';

const UNDATED_FLAWS: readonly (Flaw | null)[] = ['unreadable time', 'unset clock', 'next year'];

/** The customers that an invoice selects, or null for all. */
export type Filter = readonly string[] | null;

/** A record that got a 200. */
export interface Usage {
  /** Its position in the ledger. Its amount is ten to this power, so each digit of a sum counts one record. */
  readonly digit: number;
  readonly id: string;
  readonly customer: string | null;
  /** The number of its month, from 0. */
  readonly period: number;
  /** False for a call that the total leaves out on purpose. */
  readonly isBillable: boolean;
  readonly flaw: Flaw | null;
  /** A `lost` record was taken by a restore, and can be sent again. */
  fate: 'kept' | 'lost' | 'voided' | 'erased';
  isBackedUp: boolean;
  /** The operator has accepted an invoice that failed when this record was already in trouble. */
  isExcused: boolean;
  /** The operator could have recovered it, and has accepted the invoice without doing so. */
  isDismissed: boolean;
}

export interface UsageLedger {
  readonly records: Usage[];
  /** The filter of each saved invoice. Its index is the invoice's period. */
  readonly filters: Filter[];
  /** The filter of the next invoice. */
  filter: Filter;
  /** The periods before this one are closed. */
  closedBefore: number;
  /** The operator has declared that usage without a customer is free. */
  hasFreeTier: boolean;
  /** What has happened since the last invoice that deserves a review, although no record need be missing. */
  readonly incidents: string[];
  /** The sums of the rows of all invoices, by period and customer. */
  readonly sums: Map<string, bigint>;
}

export interface Row {
  readonly period: number;
  readonly customer: string | null;
  readonly amount: bigint;
}

export function newLedger(): UsageLedger {
  return {
    records: [],
    filters: [],
    filter: null,
    closedBefore: 0,
    hasFreeTier: false,
    incidents: [],
    sums: new Map(),
  };
}

/** The period of the next invoice. */
export const currentPeriod = ({ filters }: UsageLedger): number => filters.length;

export const selects = (filter: Filter, customer: string | null): boolean =>
  filter === null || (customer !== null && filter.includes(customer));

export function addRecord(ledger: UsageLedger, fields: Partial<Usage> & Pick<Usage, 'customer'>): Usage {
  const digit = ledger.records.length;
  const record: Usage = {
    digit,
    id: `r${digit}`,
    period: currentPeriod(ledger),
    isBillable: true,
    flaw: null,
    fate: 'kept',
    isBackedUp: false,
    isExcused: false,
    isDismissed: false,
    ...fields,
  };
  ledger.records.push(record);
  return record;
}

export function backUp({ records }: UsageLedger): void {
  for (const record of records) record.isBackedUp = record.fate !== 'lost';
}

export function restore({ records, incidents }: UsageLedger): void {
  incidents.push('a restore');
  for (const record of records) if (record.fate === 'kept' && !record.isBackedUp) record.fate = 'lost';
}

/**
 * Returns the lost records. Once they are sent again, no earlier failure excuses them. The exception is one without a
 * usable time whose customer the filter has dropped: nothing shows that it belongs to an earlier filter's period.
 */
export function resendLost(ledger: UsageLedger): Usage[] {
  const lost = ledger.records.filter((record) => record.fate === 'lost');
  for (const record of lost) {
    const isUndated = UNDATED_FLAWS.includes(record.flaw);
    const isExcused = record.isExcused && isUndated && !selects(ledger.filter, record.customer);
    Object.assign(record, { fate: 'kept', isExcused, isDismissed: false });
  }
  return lost;
}

export function erase({ records, incidents }: UsageLedger): void {
  incidents.push('an erasure');
  for (const record of records) record.fate = 'erased';
}

/** Rule 2: the next invoice may fail only if this list has an entry. */
export function findMishaps(ledger: UsageLedger): string[] {
  const { records, incidents } = ledger;
  const flawed = records.filter((record) => isFlawed(ledger, record) && hasComeUp(ledger, record));
  const unreviewed = flawed.filter(({ isExcused }) => !isExcused);
  const leftOut = records.filter((record) => isLeftOut(ledger, record));
  // A new filter may bring up again what was accepted under another one.
  const toReview = hasNewFilter(ledger) ? [...flawed, ...leftOut] : [...unreviewed, ...findTroubled(ledger)];
  return [...incidents, ...new Set(toReview.map(describe))];
}

/**
 * The least that the counts of a failure must add up to, so that one mishap cannot hide behind another. Each flawed
 * record counts. What restores have lost counts once, and so do what filters leave out and a month of renamed fields.
 */
export function countTroubles(ledger: UsageLedger): number {
  const troubles = findTroubled(ledger).map((record) => {
    if (record.fate === 'lost') return 'lost';
    if (isLeftOut(ledger, record)) return 'left out';
    return record.flaw === 'renamed field' ? record.flaw : record.digit;
  });
  return new Set(troubles).size;
}

/** Rule 3: the records that the next invoice must bill if the operator follows its advice. */
export function findRecoverable(ledger: UsageLedger): Usage[] {
  const reusing = findTroubled(ledger).filter(({ flaw, fate }) => flaw === 'reused id' && fate === 'kept');
  return reusing.filter((record) => !isLeftOut(ledger, record));
}

/** The operator accepts a failure of the next invoice. That excuses neither a sound record nor a later one. */
export function acceptFailure(ledger: UsageLedger): void {
  for (const record of ledger.records) {
    const isInTrouble = isLeftOut(ledger, record) || (record.flaw !== null && hasComeUp(ledger, record));
    if (isInTrouble || record.fate === 'lost') record.isExcused = true;
  }
}

/** Rule 1: adds the rows of the next invoice, and returns what is then wrong with the invoices. */
export function addInvoice(ledger: UsageLedger, rows: readonly Row[], recovered: readonly Usage[] = []): string[] {
  const { records, sums } = ledger;
  for (const row of rows) sums.set(groupOf(row), (sums.get(groupOf(row)) ?? 0n) + row.amount);

  const errors: string[] = [];
  const unexplained = new Map(sums);
  for (const record of records) {
    const amount = 10n ** BigInt(record.digit);
    const sum = sums.get(groupOf(record)) ?? 0n;
    const times = (sum / amount) % 10n;
    unexplained.set(groupOf(record), (unexplained.get(groupOf(record)) ?? 0n) - times * amount);
    if (times < 0n || times > 1n) errors.push(`${describe(record)} is billed ${times} times`);
    // Nobody pays for a row without a customer.
    const isBilled = times === 1n && record.customer !== null;
    if (!isBilled && isDue(ledger, record) && !record.isExcused)
      errors.push(`${describe(record)} is not billed, and no invoice has failed for it`);
    if (!isBilled && recovered.includes(record)) errors.push(`${describe(record)} was not recovered`);
    if (times === 1n && isForbidden(ledger, record)) errors.push(`${describe(record)} must not be billed`);
  }
  for (const [group, rest] of unexplained) if (rest !== 0n) errors.push(`nobody sent ${rest} for ${group}`);

  // A flaw that no longer matters cannot justify a later failure.
  for (const record of records)
    if (record.flaw !== null && hasComeUp(ledger, record) && !isOwed(ledger, record)) record.isExcused = true;
  ledger.filters.push(ledger.filter);
  ledger.incidents.length = 0;
  return errors;
}

const groupOf = ({ period, customer }: Usage | Row): string => `${customer ?? 'no customer'} in period ${period}`;

function describe(record: Usage): string {
  const details = [groupOf(record), record.flaw ?? [], record.fate === 'kept' ? [] : record.fate].flat();
  return `the record with the amount 1e${record.digit} (${details.join(', ')})`;
}

const isFree = ({ hasFreeTier }: UsageLedger, { customer }: Usage): boolean => hasFreeTier && customer === null;
const isFlawed = (ledger: UsageLedger, record: Usage): boolean => record.flaw !== null && !isFree(ledger, record);
const isOpen = ({ closedBefore }: UsageLedger, { period }: Usage): boolean => period >= closedBefore;

/** Whether the next invoice is that of the record's period, or a later one. */
const hasComeUp = (ledger: UsageLedger, { period }: Usage): boolean => period <= currentPeriod(ledger);

function hasNewFilter({ filters, filter }: UsageLedger): boolean {
  return filters.length > 0 && String(filters.at(-1)) !== String(filter);
}

/** Whether somebody must pay for the record. A restore does not change that. */
function isOwed(ledger: UsageLedger, record: Usage): boolean {
  const isWithdrawn = record.fate === 'voided' || record.fate === 'erased';
  return record.isBillable && !isWithdrawn && isOpen(ledger, record) && !isFree(ledger, record);
}

const filterOf = ({ filters, filter }: UsageLedger, period: number): Filter =>
  period < filters.length ? (filters[period] ?? null) : filter;

/**
 * Whether the record is owed by a customer of this folder: one that the invoice before the record's period selected, or
 * any later one. A record without a customer could be anybody's.
 */
function isDue(ledger: UsageLedger, record: Usage): boolean {
  if (!isOwed(ledger, record) || !hasComeUp(ledger, record)) return false;
  const { customer, period } = record;
  const filters = [...ledger.filters, ledger.filter].slice(Math.max(0, period - 1));
  return customer === null || filters.some((filter) => selects(filter, customer));
}

function isLeftOut(ledger: UsageLedger, record: Usage): boolean {
  const { customer, period } = record;
  return isDue(ledger, record) && customer !== null && !selects(filterOf(ledger, period), customer);
}

/** The records for which the next invoice must fail, because it cannot bill them. */
function findTroubled(ledger: UsageLedger): Usage[] {
  return ledger.records.filter((record) => {
    const isInTrouble = record.flaw !== null || record.fate === 'lost' || isLeftOut(ledger, record);
    return isInTrouble && isDue(ledger, record) && !record.isExcused;
  });
}

function isForbidden(ledger: UsageLedger, record: Usage): boolean {
  const { isBillable, fate, customer, period } = record;
  if (!isBillable || !hasComeUp(ledger, record) || !selects(filterOf(ledger, period), customer)) return true;
  return isOpen(ledger, record) && fate !== 'kept';
}
