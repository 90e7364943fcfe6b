/** The request of a webhook that sends single events. Pure. */
import type { SequencedOp } from '@tidemark/op-store';
import { storedJson } from '@tidemark/views';
import { type Field, findIn, jsonSpan } from '@tidemark/wire';

export interface Payload {
  /** The part of the record that is the body. An empty path is the whole record. */
  readonly field: Field;
  /** The fields that are sent as headers, by the name of the header. */
  readonly headers: Readonly<Record<string, Field>>;
}

/** Only a single event has `headers`. */
export type Content =
  | { readonly kind: 'ready'; readonly body: Buffer; readonly headers?: Readonly<Record<string, string>> }
  | { readonly kind: 'unfit'; readonly problem: string };

/** The body is cut out of the record's text, so it keeps every digit, escape and space. */
export function payloadOf({ seq, op }: SequencedOp, payload: Payload): Content {
  const text = op.value ?? 'null';
  const record = storedJson(text);
  const unfit = (what: string): Content => ({ kind: 'unfit', problem: `the event ${seq} ${what}` });
  if (record === null) return unfit('has no JSON value for "payload"');
  const { kind } = findIn(record, payload.field);
  if (kind !== 'value')
    return unfit(`${kind === 'absent' ? 'lacks' : 'repeats'} the "payload" field ${payload.field.text}`);
  const headers: Record<string, string> = {};
  for (const [name, field] of Object.entries(payload.headers)) {
    const found = findIn(record, field);
    if (found.kind !== 'value' || typeof found.value !== 'string' || !/^[ -~]{0,1024}$/.test(found.value))
      return unfit(`has no string of up to 1,024 printable ASCII characters in ${field.text}, for the header ${name}`);
    headers[name] = found.value;
  }
  const { start, end } = jsonSpan(text, payload.field.path)!;
  return { kind: 'ready', body: Buffer.from(text.slice(start, end)), headers };
}

/** Many handlers read these headers by the names that Svix gives them, and pass only those to its library. */
export function svixHeaders(signed: Readonly<Record<string, string>>): Record<string, string> {
  return Object.fromEntries(Object.entries(signed).map(([name, value]) => [name.replace('webhook', 'svix'), value]));
}
