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

/** Sees each field after its `toJSON`, and the object that has the field. */
type FieldCheck = (name: string, value: unknown, holder: Readonly<Record<string, unknown>>) => void;

/** JSON.stringify leaves these out, or writes them as `{}`. */
const LOST_TYPE = /^\[object (\w*Function|Symbol|Map|Set|Promise)\]$/;

/** Like JSON.stringify, but a bigint becomes a number with all its digits. A string is taken to be JSON already. */
export function recordText(record: object | string, check?: FieldCheck): string {
  if (typeof record === 'string') return record;
  let hasBigint = false;
  const text = JSON.stringify(record, function (this: Record<string, unknown>, name, value: unknown) {
    check?.(name, value, this);
    if (typeof value !== 'bigint') return value;
    hasBigint = true;
    return 0;
  });
  if (!hasBigint) return text;
  // Node 20 has no JSON.rawJSON. So each bigint is written as a string with a mark that no other string has.
  let mark = '#';
  while (text.includes(mark)) mark += mark;
  const marked = JSON.stringify(record, (_, value: unknown) => (typeof value === 'bigint' ? mark + value : value));
  return marked.replace(/"(#+)(-?\d+)"/g, (whole, found: string, digits: string) => (found === mark ? digits : whole));
}

/**
 * The text of an event with its id and time. Text that has both stays as it is, so it can be recorded again. Throws a
 * TypeError for an event that ingest cannot read, or that would lose a value on its way.
 */
export function eventText(event: object | string, { idField, timeField, id, time }: Stamp): string {
  const text = recordText(event, checkField)?.trim();
  const members = readMembers(text);
  for (const name of [idField, timeField]) {
    const value = members.get(name);
    const isUsable = value === undefined || value instanceof JsonNumber || (typeof value === 'string' && value !== '');
    if (!isUsable) throw invalid(`${name} must be a number or a string that is not empty, or be left out`);
  }
  if (members.has(idField)) {
    if (members.has(timeField)) return text;
    throw invalid(`an event with its own ${idField} needs its own ${timeField}, so that its repeats are equal`);
  }
  const added = JSON.stringify({ [idField]: id, ...(!members.has(timeField) && { [timeField]: time }) });
  return members.size === 0 ? added : `${added.slice(0, -1)},${text.slice(1)}`;
}

const checkField: FieldCheck = (name, value, holder) => {
  const field = name === '' ? 'it' : `its field ${JSON.stringify(name)}`;
  if (typeof value === 'number' && !Number.isFinite(value)) throw invalid(`${field} is ${value}`);
  if (value === null && typeOf(holder[name]) === '[object Date]') throw invalid(`${field} is an invalid Date`);
  const [, lostType] = LOST_TYPE.exec(typeOf(value)) ?? [];
  if (lostType !== undefined) throw invalid(`${field} has the type ${lostType}, which JSON cannot hold`);
};

const typeOf = (value: unknown): string => Object.prototype.toString.call(value);

/** Uses the reader of ingest, which also refuses half a surrogate pair and too deep nesting. */
function readMembers(text: string | undefined): ReadonlyMap<string, JsonValue> {
  try {
    if (text?.isWellFormed() === false) throw invalid('it has half a surrogate pair');
    const value = readJson(text ?? 'null');
    if (value instanceof JsonObject) return value.members;
  } catch (thrown) {
    throw thrown instanceof Fault ? invalid(thrown.message) : thrown;
  }
  throw invalid('it must be an object, or the JSON text of one');
}

const invalid = (reason: string): TypeError => new TypeError(`the event was not recorded: ${reason}`);
