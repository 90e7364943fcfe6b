// The invoices of a folder are numbered from 1. A file is created only if its name is free, and never changes, so only
// one of several jobs can add the next invoice (INV-2).
import type { Archive } from '@tidemark/archive';
import { BillingError } from './error.ts';
import {
  decodeInvoice,
  encodeInvoice,
  fileNameOf,
  type InvoiceHeader,
  type Invoice,
  isInvoiceFile,
  NewerFormat,
} from './file.ts';
import { isClosed, labelOf } from './period.ts';
import type { InvoiceRow } from './rows.ts';
import type { WithProgress } from './services.ts';

/** What a folder has billed so far. */
export interface InvoiceLedger {
  readonly headers: readonly InvoiceHeader[];
  /** The rows of each open period, from all invoices. */
  readonly billed: ReadonlyMap<string, readonly InvoiceRow[]>;
  /** That of the last invoice. */
  readonly checksum: string | null;
}

export const EMPTY_LEDGER: InvoiceLedger = { headers: [], billed: new Map(), checksum: null };

const TOP = '.';
const RESTORE = 'restore it from a backup, because every later invoice depends on it';

/** Throws if a file is damaged, foreign, or missing before the last. */
export async function readLedger(place: Archive, withProgress: WithProgress): Promise<InvoiceLedger> {
  const lastName = (await place.files(TOP)).findLast(isInvoiceFile);
  const count = Number.parseInt(lastName ?? '0', 10);
  const headers: InvoiceHeader[] = [];
  const billed = new Map<string, InvoiceRow[]>();
  let previous: string | null = null;
  await withProgress(async (report) => {
    for (let number = 1; number <= count; number++) {
      report(`reading invoice ${number} of ${count}`, (number - 1) / count);
      const { header, rows, checksum } = await readInvoice(place, number);
      if (header.previous !== previous) {
        const what = `${fileNameOf(number)} in ${place.where} was written after another ${fileNameOf(number - 1)}`;
        throw new BillingError('failed', `${what}: restore both files from the same backup`);
      }
      billed.set(labelOf(header.query), []);
      for (const row of rows) billed.get(row.period)?.push(row);
      if (header.close_before !== headers.at(-1)?.close_before)
        for (const { query } of headers) if (isClosed(query, header.close_before)) billed.delete(labelOf(query));
      headers.push(header);
      previous = checksum;
    }
  });
  return { headers, billed, checksum: previous };
}

export async function readInvoice(place: Archive, number: number): Promise<Invoice & { readonly checksum: string }> {
  const file = `${fileNameOf(number)} in ${place.where}`;
  const bytes = await place.get(fileNameOf(number));
  if (bytes === null) throw new BillingError('failed', `${file} is missing: ${RESTORE}`);
  try {
    const invoice = decodeInvoice(bytes);
    if (invoice.header.number !== number) throw new Error(`it is a copy of ${fileNameOf(invoice.header.number)}`);
    return invoice;
  } catch (error) {
    if (error instanceof NewerFormat)
      throw new BillingError('failed', `${file} ${error.message}: use the newer tidemark that wrote it`);
    throw new BillingError('failed', `${file} is damaged (${(error as Error).message}): ${RESTORE}`);
  }
}

/** Returns false if another job has saved an invoice with this number. */
export async function saveInvoice(place: Archive, invoice: Invoice): Promise<boolean> {
  const name = fileNameOf(invoice.header.number);
  const bytes = encodeInvoice(invoice);
  // S3 can refuse both of two simultaneous writes.
  for (let attempt = 1; attempt <= 3; attempt++) {
    if (await place.create(name, bytes)) {
      await removeLeftovers(place, name);
      return true;
    }
    // The file is this job's own if a write was retried after a lost response.
    const saved = await place.get(name);
    if (saved !== null) return saved.equals(bytes);
  }
  throw new BillingError('unavailable', `another job is writing ${name} in ${place.where}: run this again`);
}

/** Removes the temporary files that killed jobs have left for invoices up to this one. */
async function removeLeftovers(place: Archive, lastName: string): Promise<void> {
  for (const file of await place.unfinished(TOP)) {
    const name = /\d{6}\.json/.exec(file)?.[0];
    if (name !== undefined && name <= lastName) await place.remove(file);
  }
}
