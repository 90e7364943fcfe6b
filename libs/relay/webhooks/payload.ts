/** The request of a webhook that sends single events. Pure. */
import type { SequencedOp } from '@tidemark/op-store';
import { storedJson } from '@tidemark/views';
import { type RecordField, findIn, JsonNumber, jsonSpan, type JsonValue } from '@tidemark/wire';
import type { SignedFormat } from '@tidemark/wire/vendors';
import { type Vendor, vendorHeaders } from './vendor.ts';

export interface Payload {
  /** The part of the record that is the body. An empty path is the whole record. */
  readonly field: RecordField;
  /** The fields that are sent as headers, by the name of the header. */
  readonly headers: Readonly<Record<string, RecordField>>;
  /** Set if events are sent as this vendor would send them. */
  readonly vendor?: Vendor | undefined;
}

export interface ReadyContent {
  readonly kind: 'ready';
  readonly body: Buffer;
  /** Only a single event has them. */
  readonly headers?: Readonly<Record<string, string>>;
  /** The vendor in whose scheme it must be signed. */
  readonly format?: SignedFormat | undefined;
}

export type WebhookContent = ReadyContent | { readonly kind: 'unfit'; readonly problem: string };

/** Servers refuse a request whose headers exceed 8 or 16 KiB together. */
const HEADER_CHARS_MAX = 1024;
const PRINTABLE_ASCII = /^[ -~]*$/;
/** Ingest stores a vendor's header with one character for each byte, and Node sends it the same way. */
const HEADER_BYTES = /^[\t -~\x80-\xff]*$/;

/** The body is cut out of the record's text, so it keeps every digit, escape and space. */
export function payloadOf({ seq, op }: SequencedOp, { field, headers, vendor }: Payload): WebhookContent {
  const text = op.value ?? 'null';
  const record = storedJson(text);
  const unfit = (what: string): WebhookContent => ({ kind: 'unfit', problem: `the event ${seq} ${what}` });
  const option = vendor ? `"as": "${vendor.format}"` : '"payload"';
  if (record === null) return unfit(`has no JSON value for ${option}`);
  const { kind } = findIn(record, field);
  if (kind !== 'value') return unfit(`${kind === 'absent' ? 'lacks' : 'repeats'} the ${option} field ${field.text}`);
  const ofVendor = vendor && vendorHeaders(record, vendor);
  if (ofVendor?.kind === 'unfit') return unfit(ofVendor.problem);
  const values = new Map<string, JsonValue>();
  for (const [name, source] of Object.entries(headers)) {
    const found = findIn(record, source);
    if (found.kind === 'absent') return unfit(`lacks the field ${source.text} for the header ${name}`);
    values.set(name, found.kind === 'value' ? found.value : null);
  }
  const { start, end } = jsonSpan(text, field.path)!;
  const encoded = encodeHeaders(values, ofVendor?.values ?? new Map());
  return { kind: 'ready', body: Buffer.from(text.slice(start, end)), headers: encoded, format: vendor?.format };
}

/** Any sender can choose a value, so none may stop the webhook. The request names those that did not fit. */
function encodeHeaders(
  own: ReadonlyMap<string, JsonValue>,
  ofVendor: ReadonlyMap<string, JsonValue>,
): Record<string, string> {
  const headers: Record<string, string> = {};
  const encoded: string[] = [];
  const omitted: string[] = [];
  for (const [name, value] of new Map([...own, ...ofVendor])) {
    const text = scalarText(value);
    const allowed = ofVendor.has(name) ? HEADER_BYTES : PRINTABLE_ASCII;
    const sent = text === null || allowed.test(text) ? text : encodeURIComponent(text.toWellFormed());
    if (sent === null || sent.length > HEADER_CHARS_MAX) {
      omitted.push(name);
      continue;
    }
    headers[name] = sent;
    if (sent !== text) encoded.push(name);
  }
  if (encoded.length > 0) headers['Tidemark-Encoded-Headers'] = encoded.join(', ');
  if (omitted.length > 0) headers['Tidemark-Omitted-Headers'] = omitted.join(', ');
  return headers;
}

function scalarText(value: JsonValue): string | null {
  if (value instanceof JsonNumber) return value.text;
  return typeof value === 'string' || typeof value === 'boolean' ? String(value) : null;
}
