/** Lists the single values of a record, and replaces some of them without touching any other byte. */
import { Fault } from '@tidemark/kernel';
import { JsonScanner, OPEN_BRACE, OPEN_BRACKET, QUOTE } from './json-scanner.ts';
import { quoteJson } from './json-write.ts';

/** The names of members and the positions in lists that lead to a value. */
export type Place = readonly (string | number)[];

export interface RecordValue {
  /** Counts the values of the record from 0, in the order of its text. A replacement changes no value's number. */
  readonly nth: number;
  readonly place: Place;
  /** `literal` is a number or a boolean, and `empty` is null, `[]` or `{}`. */
  readonly type: 'text' | 'literal' | 'empty';
  /** A text without its quotes and escapes, or any other value as it is written. */
  readonly text: string;
}

/** A value, and where its token lies in the JSON that was read. */
interface Token extends Omit<RecordValue, 'nth'> {
  readonly from: number;
  readonly to: number;
}

/** Puts `text` in the place of the units from `from` up to `to`. */
type Edit = Pick<Token, 'from' | 'to' | 'text'>;

/** How deep texts that hold JSON are entered. A deeper one counts as a single value. */
const TEXTS_DEPTH_MAX = 8;

/**
 * A text that holds a JSON object, as that of a reject does, is no value itself: its values are listed instead. A
 * record that is not JSON is one text.
 */
export function valuesIn(record: string): RecordValue[] {
  const values: RecordValue[] = [];
  replaceValues(record, (value) => void values.push(value));
  return values;
}

/** Calls `replace` for each of `valuesIn`, and returns the record with the texts that it has answered. */
export function replaceValues(record: string, replace: (value: RecordValue) => string | undefined): string {
  let nth = 0;
  function editsOf(json: string, tokens: readonly Token[], depth: number): Edit[] {
    return tokens.flatMap(({ place, type, text, from, to }): Edit[] => {
      const mayHoldObject = type === 'text' && depth < TEXTS_DEPTH_MAX && /^\s*\{/.test(text);
      const inner = mayHoldObject ? readTokens(text, place) : null;
      if (inner !== null) return escapeEdits(editsOf(text, inner, depth + 1), json, from + 1);
      const replacement = replace({ nth: nth++, place, type, text });
      return replacement === undefined ? [] : [{ from, to, text: quoteJson(replacement) }];
    });
  }
  const tokens = readTokens(record, []);
  if (tokens === null) return replace({ nth, place: [], type: 'text', text: record }) ?? record;
  let [result, end] = ['', 0];
  for (const { from, to, text } of editsOf(record, tokens, 0)) {
    result += record.slice(end, from) + text;
    end = to;
  }
  return result + record.slice(end);
}

/** Returns null if the text is not JSON. */
function readTokens(json: string, outer: Place): Token[] | null {
  const tokens: Token[] = [];
  const scanner = new JsonScanner(json, { checkSurrogates: false });
  function read(place: Place): void {
    const unit = scanner.peek();
    const from = scanner.at;
    if (unit !== OPEN_BRACE && unit !== OPEN_BRACKET) {
      const text = unit === QUOTE ? scanner.string() : scanner.source();
      const type = unit === QUOTE ? 'text' : text === 'null' ? 'empty' : 'literal';
      tokens.push({ place, type, text, from, to: scanner.at });
    } else if (scanner.enter(unit)) {
      let position = 0;
      do read([...place, unit === OPEN_BRACE ? scanner.key() : position++]);
      while (scanner.more(unit));
    } else tokens.push({ place, type: 'empty', text: json.slice(from, scanner.at), from, to: scanner.at });
  }
  try {
    read(outer);
    scanner.end();
    return tokens;
  } catch (thrown) {
    if (thrown instanceof Fault) return null;
    throw thrown;
  }
}

/** Turns edits of a text, in ascending order, into those of its escaped form, which begins at `start` of `json`. */
function escapeEdits(edits: readonly Edit[], json: string, start: number): Edit[] {
  let [unit, at] = [0, start];
  function offsetOf(wanted: number): number {
    for (; unit < wanted; unit++) {
      if (json[at] !== '\\') at += 1;
      else at += json[at + 1] === 'u' ? 6 : 2;
    }
    return at;
  }
  return edits.map(({ from, to, text }) => {
    return { from: offsetOf(from), to: offsetOf(to), text: quoteJson(text).slice(1, -1) };
  });
}
