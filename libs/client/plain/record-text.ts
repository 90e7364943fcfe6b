// Turns an application's records into JSON text.
import { Fault } from '@tidemark/kernel';
import { JsonNumber, JsonObject, type JsonValue, readJson } from '@tidemark/wire';

/** The names of an event's id and time, and the values for an event that lacks them. */
interface Stamp {
  readonly idField: string;
  readonly timeField: string;
  readonly id: string;
  readonly time: string;
}

/** Gets each field after its `toJSON`, and the object that has the field. Returns the value to write. */
type Replacer = (name: string, value: unknown, holder: Readonly<Record<string, unknown>>) => unknown;

/** JSON.stringify leaves these out, or writes them as `{}`. */
const LOST_TYPE = /^\[object (\w*Function|Symbol|Map|Set|Promise)\]$/;
/** The text of these can end with names in brackets, as in `2026-11-30T20:00:00-05:00[America/New_York]`. */
const TEMPORAL_TYPE = /^\[object Temporal\.(ZonedDateTime|PlainDateTime|PlainDate)\]$/;
/** No total could add an amount with a longer exponent, and its digits could fill the memory. */
const WITH_EXPONENT = /^-?[\d.]+e[+-]?\d{1,3}$/i;
/** The escape of a surrogate pair, of half a pair (which is captured), or the start of any other escape. */
const ESCAPE = /\\ud[89ab][\da-f]{2}\\ud[c-f][\da-f]{2}|(\\ud[89a-f][\da-f]{2})|\\./gi;

/** Like JSON.stringify, but a bigint becomes a number with all its digits. A string is taken to be JSON already. */
export function recordText(record: object | string, replace: Replacer = (_, value) => value): string {
  if (typeof record === 'string') return record;
  let hasBigint = false;
  const stringify = (mark: string): string =>
    JSON.stringify(record, function (this: Record<string, unknown>, name, given: unknown) {
      const value = replace(name, given, this);
      if (typeof value !== 'bigint') return value;
      hasBigint = true;
      return mark + value;
    });
  const text = stringify('');
  if (!hasBigint) return text;
  // Node 20 has no JSON.rawJSON. So each bigint is written as a string with a mark that no other string has.
  let mark = '#';
  while (text.includes(mark)) mark += mark;
  const marked = stringify(mark);
  return marked.replace(/"(#+)(-?\d+)"/g, (whole, found: string, digits: string) => (found === mark ? digits : whole));
}

/**
 * The text of an event with its id and time. Text that has both stays as it is, so it can be recorded again. Throws a
 * TypeError for an event that ingest cannot read, or that would lose a value on its way.
 */
export function eventText(event: object | string, { idField, timeField, id, time }: Stamp): string {
  const given = recordText(event, createReplacer(idField, timeField))?.trim() ?? 'null';
  const text = replaceHalfPairs(given);
  const members = readMembers(text);
  // A replacement in the id could give two events the same one.
  const ownId = members.get(idField);
  if (text !== given && typeof ownId === 'string' && ownId !== JSON.parse(given)[idField])
    throw invalid(`${idField} has half a surrogate pair`);
  for (const name of [idField, timeField]) {
    const value = members.get(name);
    const isUsable = value === undefined || value instanceof JsonNumber || (typeof value === 'string' && value !== '');
    if (!isUsable) throw invalid(`${name} must be a number or a string that is not empty, or be left out`);
  }
  if (members.has(idField)) {
    if (members.has(timeField)) return text;
    const fix = 'give the time of the work, which is the same in every retry, and not that of this call';
    throw invalid(`an event with its own ${idField} needs its own ${timeField}: ${fix}`);
  }
  const added = JSON.stringify({ [idField]: id, ...(!members.has(timeField) && { [timeField]: time }) });
  return members.size === 0 ? added : `${added.slice(0, -1)},${text.slice(1)}`;
}

/**
 * Checks each field, and writes two kinds of objects as totals can read them: a decimal without an exponent, and a
 * Temporal object in the time field without the names of its zone and calendar.
 */
function createReplacer(idField: string, timeField: string): Replacer {
  let event: unknown;
  return (name, value, holder) => {
    // The first call is for the event itself.
    event ??= value;
    checkField(name, value, holder);
    const isTime = holder === event && name === timeField;
    if (isTime && TEMPORAL_TYPE.test(typeOf(holder[name]))) return String(value).replace(/\[.*/, '');
    const isId = holder === event && name === idField;
    if (isId || typeof value !== 'string' || !WITH_EXPONENT.test(value)) return value;
    const source = holder[name] as { toFixed?: unknown };
    return typeof source.toFixed === 'function' ? source.toFixed() : value;
  };
}

function checkField(name: string, value: unknown, holder: Readonly<Record<string, unknown>>): void {
  const field = name === '' ? 'it' : `its field ${JSON.stringify(name)}`;
  if (typeof value === 'number' && !Number.isFinite(value)) throw invalid(`${field} is ${value}`);
  if (value === null && typeOf(holder[name]) === '[object Date]') throw invalid(`${field} is an invalid Date`);
  const [, lostType] = LOST_TYPE.exec(typeOf(value)) ?? [];
  if (lostType !== undefined) throw invalid(`${field} has the type ${lostType}, which JSON cannot hold`);
}

const typeOf = (value: unknown): string => Object.prototype.toString.call(value);

/** Writes U+FFFD for each half of a surrogate pair, which a cut inside an emoji leaves and ingest refuses. */
function replaceHalfPairs(json: string): string {
  return json.toWellFormed().replace(ESCAPE, (escape, half?: string) => (half === undefined ? escape : '\ufffd'));
}

/** Uses the reader of ingest, which also refuses too deep nesting. */
function readMembers(text: string): ReadonlyMap<string, JsonValue> {
  try {
    const value = readJson(text);
    if (value instanceof JsonObject) return value.members;
  } catch (thrown) {
    throw thrown instanceof Fault ? invalid(thrown.message) : thrown;
  }
  throw invalid('it must be an object, or the JSON text of one');
}

const invalid = (reason: string): TypeError => new TypeError(`the event was not recorded: ${reason}`);
