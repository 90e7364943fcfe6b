import { Fault, asFault } from '@tidemark/kernel';
import { JsonNumber, JsonObject, type JsonValue, readJson, writeJson } from '@tidemark/wire';
import { type Demand, demandsOf, isMet, parseFieldPath } from './conditions.ts';
import type { Condition, Where } from './port.ts';
import { compareScalars, isScalar } from './scalars.ts';

const TESTS = ['eq', 'gt', 'gte', 'lt', 'lte', 'from', 'to'] as const;
const CONDITIONS_MAX = 20;
const LIST_VALUES_MAX = 1000;

/**
 * Reads `{"status":["open",null],"/size/cm":{"gte":10}}`: conditions by field or member, all of which must be met.
 * Throws `malformed`, with a message that begins with `where: `, also for conditions that no value can meet.
 */
export function parseWhere(text: string): Where {
  const wanted = parsed(text);
  if (!(wanted instanceof JsonObject)) throw refused('expected a JSON object such as {"status":"open"}');
  const [twice] = wanted.repeated;
  if (twice !== undefined) throw refused(`${JSON.stringify(twice)} is given twice`);
  const where = [...wanted.members].flatMap(([field, value]) => conditionsOn(field, value));
  if (where.length > CONDITIONS_MAX) throw refused(`more than ${CONDITIONS_MAX} conditions`);
  for (const demand of demandsOf(where)) {
    const why = whyNeverMet(demand);
    if (why !== null) throw refused(`the conditions on ${JSON.stringify(demand.place.text)} can never match: ${why}`);
  }
  return where;
}

function parsed(text: string): JsonValue {
  try {
    return readJson(text);
  } catch (thrown) {
    throw refused(`${asFault(thrown).message}; write an object such as '{"status":"open"}'`);
  }
}

function conditionsOn(field: string, value: JsonValue): readonly Condition[] {
  // Released clients send `undefined` as null, and rely on its refusal.
  if (value === null) throw refused(`to match where ${JSON.stringify(field)} is null or absent, write [null]`);
  if (Array.isArray(value)) return [{ field, test: 'in', value: listText(field, value) }];
  if (!(value instanceof JsonObject)) return [{ field, test: 'eq', value: scalarText(field, value) }];
  if (value.members.size === 0) throw refused(`${JSON.stringify(field)} has no condition`);
  const [twice] = value.repeated;
  if (twice !== undefined) throw refused(`${JSON.stringify(twice)} is given twice for ${JSON.stringify(field)}`);
  return [...value.members].map(([name, bound]) => {
    const test = TESTS.find((candidate) => candidate === name);
    if (test !== undefined) return { field, test, value: scalarText(field, bound) };
    const outer = field === 'body' ? [] : parseFieldPath(field).path;
    const fix = `a field of a record is named like ${JSON.stringify(spellingOf([...outer, name]))}`;
    throw refused(`${JSON.stringify(name)} is not one of ${TESTS.join(', ')}; ${fix}`);
  });
}

/** How a condition names the member at that path: by its name, or by a JSON pointer. */
export function spellingOf(path: readonly string[]): string {
  if (path.length === 1 && !path[0]!.startsWith('/')) return path[0]!;
  return path.map((step) => `/${step.replaceAll('~', '~0').replaceAll('/', '~1')}`).join('');
}

function scalarText(field: string, value: JsonValue): string {
  if (isScalar(value)) return writeJson(value);
  const fix = Array.isArray(value) ? '; write a list without an operator' : '';
  throw refused(`${JSON.stringify(field)} can only be compared with a string, a number, true or false${fix}`);
}

function listText(field: string, values: JsonValue[]): string {
  const list = `the list of ${JSON.stringify(field)}`;
  if (values.length === 0) throw refused(`${list} needs at least one value`);
  if (values.length > LIST_VALUES_MAX)
    throw refused(`${list} has more than ${LIST_VALUES_MAX} values; use a range, or a field that the records share`);
  if (values.some((value) => value !== null && !isScalar(value)))
    throw refused(`${list} can only have strings, numbers, true, false and null`);
  return writeJson(values);
}

/** Returns null if some value meets the conditions. */
function whyNeverMet(demand: Demand): string | null {
  if (demand.listed !== undefined) return null;
  const bounds = demand.tests.map(({ bound }) => bound!);
  if (demand.tests.some(({ time }) => time !== undefined)) {
    if (demand.tests.some(({ time }) => !time))
      return 'from and to need times such as "2026-03-17" or "2026-03-17T10:00:00.250+01:00", and no other operator';
    return bounds.length === 1 || isMet(demand, bounds) ? null : 'to is excluded, and must be after from';
  }
  const [first] = bounds;
  if (bounds.some((bound) => compareScalars(bound, first!) === null))
    return 'their values have different types; write all of them as strings or all as numbers';
  return hasRoom(demand) ? null : 'no value lies within their bounds';
}

/**
 * If any value meets the conditions, then one of a few does; only between two numbers there is always a further one.
 */
function hasRoom(demand: Demand): boolean {
  const bounds = demand.tests.map(({ bound }) => bound!);
  const nextTexts = bounds.filter((bound) => typeof bound === 'string').map((bound) => `${bound}\0`);
  if (isMet(demand, [...bounds, ...nextTexts, '', false, true])) return true;
  if (!(bounds[0] instanceof JsonNumber) || demand.tests.some(({ test }) => test === 'eq')) return false;
  const lower = demand.tests.filter(({ test }) => test === 'gt' || test === 'gte');
  const upper = demand.tests.filter(({ test }) => test === 'lt' || test === 'lte');
  return lower.every((from) => upper.every((to) => compareScalars(from.bound!, to.bound!)! < 0));
}

const refused = (why: string): Fault => new Fault('malformed', `where: ${why}`);
