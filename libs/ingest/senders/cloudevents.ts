import { isUtf8 } from 'node:buffer';
import { Fault } from '@tidemark/kernel';
import { quoteJson } from '@tidemark/wire';
import { type RawRecord, decodeOrNull } from '../decode.ts';
import { quoted } from '../permission.ts';
import { type Headers, headerOf, mediaTypeOf, requiredHeader, unquoted } from './headers.ts';
import { jsonProblem, refusedRecord } from './record-text.ts';

/** Whether the body has whole events: the structured or the batch mode of the HTTP binding. */
export const isStructured = (headers: Headers): boolean => mediaTypeOf(headers).startsWith('application/cloudevents');

export const isBinary = (headers: Headers): boolean => headers['ce-specversion'] !== undefined;

/**
 * An event of the binary mode as the structured mode would have sent it. Its attributes are in the order of their
 * names, so that a repeat has the same text. Throws `malformed` if it lacks what makes it unique.
 */
export function binaryEvent(headers: Headers, body: Uint8Array): RawRecord {
  const members = [...attributesOf(headers)].map(([name, value]) => `${quoteJson(name)}:${quoteJson(value)}`).sort();
  const { member, problem } = dataOf(mediaTypeOf(headers), body);
  if (member !== null) members.push(member);
  const text = `{${members.join(',')}}`;
  return problem === undefined ? { kind: 'text', text } : refusedRecord(text, `data: ${problem}`);
}

function attributesOf(headers: Headers): Map<string, string> {
  const attributes = new Map<string, string>();
  for (const name of Object.keys(headers).filter((header) => header.startsWith('ce-'))) {
    if (name === 'ce-data' || name === 'ce-data_base64')
      throw new Fault('malformed', `the header ${quoted(name)} is not an attribute: send the data as the body`);
    attributes.set(name.slice('ce-'.length), attributeOf(headerOf(headers, name) ?? ''));
  }
  for (const name of ['ce-id', 'ce-source']) requiredHeader(headers, name);
  const contentType = headerOf(headers, 'Content-Type');
  if (contentType !== null) attributes.set('datacontenttype', contentType);
  return attributes;
}

/**
 * Some SDKs do not encode their headers. So what cannot be decoded stays as it is, like the % of `100%`, and bytes
 * above ASCII are read as UTF-8, or else as Latin-1. The attribute is then the same as in the structured mode, except
 * if it contains a valid escape such as `%20`. Such an event has two ids if its attempts use both modes.
 */
function attributeOf(value: string): string {
  const bytes = Buffer.from(unquoted(value), 'latin1');
  return bytes.toString(isUtf8(bytes) ? 'utf8' : 'latin1').replace(/(?:%[0-9a-f]{2})+/gi, (escapes) => {
    const decoded = Buffer.from(escapes.replaceAll('%', ''), 'hex');
    return isUtf8(decoded) ? decoded.toString() : escapes;
  });
}

/** The member for the body; null for an empty one. */
function dataOf(type: string, body: Uint8Array): { readonly member: string | null; readonly problem?: string } {
  if (body.length === 0) return { member: null };
  const isJson = /[/+]json$/.test(type);
  const text = isJson || type.startsWith('text/') ? decodeOrNull(body) : null;
  if (text === null) return { member: `"data_base64":"${Buffer.from(body).toString('base64')}"` };
  if (!isJson) return { member: `"data":${quoteJson(text)}` };
  const problem = jsonProblem(text);
  if (problem === null) return { member: `"data":${text}` };
  // The JavaScript SDK sends data that is a string without quotes, and calls it JSON.
  const member = `"data":${quoteJson(text)}`;
  return /^\s*[[{]/.test(text) ? { member, problem } : { member };
}
