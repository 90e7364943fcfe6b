import { Fault, INGEST_BODY_BYTES_MAX, utf8End } from '@tidemark/kernel';
import { type ReusedId, decodeUtf8, placeIn, splitJsonArray } from '@tidemark/wire';
import { LF, SEVERAL_DOCUMENTS, binaryError, endOfLine, holdsSeveral, isBlank, markBytes } from './misread.ts';

/** `json`: one object or an array of objects. `ndjson`: one object per line. */
export type BodyFormat = 'json' | 'ndjson';

/** The text of one record, not parsed yet. In NDJSON it has the number of its line, from 1. */
export type RawRecord = { readonly line?: number } &
  /** Only the record of a reject has `reuses`, which goes into its envelope. */
  (
    | { readonly kind: 'text'; readonly text: string; readonly reuses?: ReusedId | undefined }
    | { readonly kind: 'unreadable'; readonly error: string; readonly bytes: Uint8Array }
  );

export type Records =
  | { readonly kind: 'single'; readonly record: RawRecord }
  /** The records come in the order of the body, and each is cut out on demand. */
  | { readonly kind: 'batch'; readonly records: Iterable<RawRecord> };

export type Decoded = Records | RefusedBody;

export interface RefusedBody {
  readonly kind: 'refused';
  readonly status: number;
  readonly error: string;
  /** The body is text that may contain records, but it cannot be split into them. */
  readonly isBroken?: true;
}

export const brokenBody = (error: string): RefusedBody => ({ kind: 'refused', status: 400, error, isBroken: true });

/**
 * Finds the records of a body. A JSON body that is not a single valid document is refused as a whole, before any of its
 * records is processed. Lines of NDJSON are independent: a bad one fails alone. A byte order mark at the start is
 * ignored.
 */
export function decode(format: BodyFormat, body: Uint8Array): Decoded {
  if (body.length > INGEST_BODY_BYTES_MAX) {
    return { kind: 'refused', status: 413, error: `request body exceeded ${INGEST_BODY_BYTES_MAX} bytes` };
  }
  const error = binaryError(body);
  if (error !== null) return { kind: 'refused', status: 400, error };
  try {
    return format === 'ndjson' ? decodeLines(body) : decodeJson(readText(body));
  } catch (thrown) {
    if (!(thrown instanceof Fault)) throw thrown;
    return brokenBody(thrown.message);
  }
}

/** Throws `malformed` with the place of the first byte that is not UTF-8. */
export function readText(body: Uint8Array): string {
  const text = decodeOrNull(body);
  if (text !== null) return text;
  const before = new TextDecoder().decode(body.subarray(0, utf8End(body)));
  throw new Fault('malformed', `invalid json: the text is not UTF-8 ${placeIn(before, before.length)}`);
}

function decodeJson(text: string): Decoded {
  const first = text.search(NOT_BLANK);
  if (first < 0) return { kind: 'refused', status: 400, error: 'empty body' };
  if (text[first] !== '[') return { kind: 'single', record: { kind: 'text', text } };
  try {
    return { kind: 'batch', records: recordsOf(splitJsonArray(text)) };
  } catch (thrown) {
    if (holdsSeveral(text, thrown)) return brokenBody(SEVERAL_DOCUMENTS);
    throw thrown;
  }
}

function* recordsOf(elements: Iterable<string>): Generator<RawRecord> {
  for (const text of elements) yield { kind: 'text', text };
}

/** The opposite of `isBlank`. */
const NOT_BLANK = /[^ \t\r\n]/;

function decodeLines(body: Uint8Array): Decoded {
  const records = linesOf(body);
  const first = records.next();
  if (first.done === true) return { kind: 'refused', status: 400, error: 'empty ndjson body' };
  return { kind: 'batch', records: after(first.value, records) };
}

function* after(first: RawRecord, rest: Iterable<RawRecord>): Generator<RawRecord> {
  yield first;
  yield* rest;
}

/**
 * Lines end at LF only. A CR before it, and blanks around the record, are JSON white space. Blank lines are skipped,
 * also millions of them.
 */
function* linesOf(body: Uint8Array): Generator<RawRecord> {
  const text = decodeOrNull(body);
  // Decoding the whole body is fast. Only if it is not UTF-8 are the lines decoded one by one, to find the bad ones.
  for (const [line, found] of text === null ? splitBytes(body) : splitText(text)) {
    if (typeof found === 'string') yield { kind: 'text', text: found, line };
    else yield { kind: 'unreadable', error: 'invalid json: the line is not UTF-8', bytes: found, line };
  }
}

/** The lines that are not blank, with their numbers. */
function* splitText(text: string): Generator<[number, string]> {
  for (let line = 1, start = 0, at = 0; at < text.length; at++) {
    const unit = text.charCodeAt(at);
    if (unit === LF) {
      line++;
      start = at + 1;
    }
    if (isBlank(unit)) continue;
    const newline = text.indexOf('\n', at);
    const end = newline < 0 ? text.length : newline;
    yield [line, text.slice(start, end)];
    at = end - 1;
  }
}

/** Splits bytes into lines. A line that is not UTF-8 stays bytes. */
function* splitBytes(body: Uint8Array): Generator<[number, string | Uint8Array]> {
  const first = markBytes(body);
  for (let line = 1, start = first, at = first; at < body.length; at++) {
    if (body[at] === LF) {
      line++;
      start = at + 1;
    }
    if (isBlank(body[at])) continue;
    const end = endOfLine(body, at);
    const text = decodeOrNull(body.subarray(start, end));
    // Decoding drops the byte order mark, which belongs to the line here.
    const mark = markBytes(body, start) > 0 ? '\uFEFF' : '';
    yield [line, text === null ? body.subarray(start, end) : mark + text];
    at = end - 1;
  }
}

export function decodeOrNull(bytes: Uint8Array): string | null {
  try {
    return decodeUtf8(bytes);
  } catch {
    return null;
  }
}
