/** Rebuilds the headers of a vendor's request from its record, apart from the signature. Pure. */
import { findIn, type JsonValue } from '@tidemark/wire';
import { HEADER_FIELDS, otherSpelling, SHOPIFY_OPTIONAL_FIELDS, type SignedFormat } from '@tidemark/wire/vendors';

export interface Vendor {
  readonly format: SignedFormat;
  /** For Shopify's events that were stored without their API version. */
  readonly apiVersion?: string | undefined;
}

type VendorHeaders =
  | { readonly kind: 'headers'; readonly values: ReadonlyMap<string, JsonValue> }
  | { readonly kind: 'unfit'; readonly problem: string };

export function vendorHeaders(record: JsonValue, { format, apiVersion }: Vendor): VendorHeaders {
  const values = new Map<string, JsonValue>();
  const copy = (name: string, ...path: string[]): void => {
    const found = findIn(record, { text: name, path });
    if (found.kind === 'value' && found.value !== null) values.set(name, found.value);
  };
  for (const [field, name] of Object.entries(HEADER_FIELDS[format] ?? {})) {
    copy(name, field);
    if (!values.has(name)) return { kind: 'unfit', problem: `lacks the field ${field} for the header ${name}` };
  }
  if (format === 'linear') {
    copy('Linear-Event', 'body', 'type');
    copy('Linear-Timestamp', 'body', 'webhookTimestamp');
  }
  if (format === 'shopify') {
    if (apiVersion !== undefined) values.set(SHOPIFY_OPTIONAL_FIELDS.api_version, apiVersion);
    for (const [field, name] of Object.entries(SHOPIFY_OPTIONAL_FIELDS)) copy(name, field);
    if (!values.has(SHOPIFY_OPTIONAL_FIELDS.api_version))
      return { kind: 'unfit', problem: 'was stored without its API version, so the webhook needs "api_version"' };
  }
  return { kind: 'headers', values };
}

/** Only Shopify Events have an action or a handle. Shopify's library recognises them by their other spelling. */
export function isShopifyEvent(headers: Readonly<Record<string, string>>): boolean {
  return SHOPIFY_OPTIONAL_FIELDS.action in headers || SHOPIFY_OPTIONAL_FIELDS.handle in headers;
}

export function respell(headers: Readonly<Record<string, string>>): Record<string, string> {
  return Object.fromEntries(Object.entries(headers).map(([name, value]) => [otherSpelling(name), value]));
}
