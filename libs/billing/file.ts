// The stored format of an invoice: a JSON object with the header's fields, then `rows`, and then `sha256`. Counts and
// seqs in the header are decimal strings.
import { hash } from 'node:crypto';
import { JsonObject, type QueryParameters, decodeUtf8, readJson, writeJson } from '@tidemark/wire';
import type { Watermark } from '@tidemark/wire/responses';
import type { InvoiceFilter } from './filter.ts';
import { labelOf, type BillingPeriod } from './period.ts';
import { type InvoiceRow, rowReader, rowWriter } from './rows.ts';

export const FORMAT = 1;

/** What a job asks for. */
export interface InvoiceQuery extends BillingPeriod {
  readonly tenant: string;
  readonly table: string;
  readonly total: string;
  readonly by?: string | undefined;
  readonly where?: InvoiceFilter;
  readonly distinct?: string | undefined;
}

export interface InvoiceHeader {
  readonly format: number;
  readonly number: number;
  /** The checksum of the invoice before it. Adjustments are right only after exactly that one. */
  readonly previous: string | null;
  readonly created_at: string;
  readonly query: InvoiceQuery;
  /** The period as instants, in the zone that the total had. */
  readonly bounds: BillingPeriod;
  /** Later invoices repeat it. */
  readonly close_before?: string | undefined;
  readonly definition: {
    /** That of the table's file. */
    readonly revision: number | null;
    readonly void: NonNullable<Watermark['void']>;
    /** The definition of the billed total. Version 0.5.0 neither reports nor saves it. */
    readonly total?: string | undefined;
  };
  /** The period, the adjustment flag, the fields of `by`, `count`, and figures such as `sum.price`. */
  readonly columns: readonly string[];
  readonly accepted: {
    /** The value of `--accept`. */
    readonly option?: string | undefined;
    /** The flaws that were found, including those that earlier invoices accepted. */
    readonly counts: Readonly<Record<string, string>>;
    /** The rejects, dead letters, queue losses and restores that this invoice was the first to accept. */
    readonly ids: readonly string[];
    readonly rejects_through: string;
    /** The sum of the seqs through which the table's streams were erased. */
    readonly erased_through: string;
  };
  readonly unbilled: Unbilled;
}

/** The numbers of matching events that belong to no period. */
export interface Unbilled {
  readonly undated: string;
  readonly before_2002: string;
  /** From 2002 to the first period. Null if they could not be counted. */
  readonly history: string | null;
  readonly future: string;
  readonly future_from: string;
}

export interface Invoice {
  readonly header: InvoiceHeader;
  /** Those of its own period, and then the adjustments. */
  readonly rows: readonly InvoiceRow[];
}

/** A later release wrote the file. */
export class NewerFormat extends Error {}

export const fileNameOf = (number: number): string => `${String(number).padStart(6, '0')}.json`;
export const isInvoiceFile = (name: string): boolean => /^\d{6}\.json$/.test(name);

export function parametersOf({ from, to, by, where, distinct }: InvoiceQuery): QueryParameters {
  return { from, to, by, where, distinct };
}

export const findAdjustments = ({ header, rows }: Invoice): InvoiceRow[] =>
  rows.filter(({ period }) => period !== labelOf(header.query));

/** Returns the rows as they are saved and printed. */
export function writeRows({ header, rows }: Invoice): JsonObject[] {
  return rows.map(rowWriter(header.columns, labelOf(header.query)));
}

/** Each row has its own line. */
export function encodeInvoice(invoice: Invoice): Buffer {
  const { header } = invoice;
  const texts = writeRows(invoice).map((row) => writeJson(row));
  const fields = JSON.stringify(header, null, 2).slice(0, -'\n}'.length);
  const lines = texts.map((text) => `\n    ${text}`).join();
  return Buffer.from(`${fields},\n  "rows": [${lines}\n  ],\n  "sha256": "${computeChecksum(header, texts)}"\n}\n`);
}

/** Throws unless the content is as it was written. White space may differ, as after a checkout on Windows. */
export function decodeInvoice(bytes: Uint8Array): Invoice & { readonly checksum: string } {
  const file = readJson(decodeUtf8(bytes));
  if (!(file instanceof JsonObject)) throw new Error('it is not a JSON object');
  const fields = [...file.members].filter(([name]) => name !== 'rows' && name !== 'sha256');
  const header = JSON.parse(writeJson(new JsonObject(new Map(fields)))) as InvoiceHeader;
  if (header.format > FORMAT) throw new NewerFormat(`has format ${header.format}`);
  const rows = file.members.get('rows');
  if (!Array.isArray(rows) || !rows.every((row) => row instanceof JsonObject)) throw new Error('it has no rows');
  const texts = rows.map((row) => writeJson(row));
  const checksum = computeChecksum(header, texts);
  if (checksum !== file.members.get('sha256')) throw new Error('its content does not match its checksum');
  return { header, rows: rows.map(rowReader(header.columns)), checksum };
}

const computeChecksum = (header: InvoiceHeader, rows: readonly string[]): string =>
  hash('sha256', [JSON.stringify(header), ...rows].join('\n'));
