/**
 * All keys and tenants share the objects of a module, such as a constant first state. What one call writes into such an
 * object must not reach the results of others (PRJ-1). So these objects are copied before the first call, and each
 * result is compared with the copies.
 *
 * Freezing them instead would break the caches of bundled packages, and sloppy code would ignore its own assignments.
 */
import { type Members, findObjects, isObject } from './captures.ts';
import { writeExact } from './exact-json.ts';
import type { Projection } from './projection.ts';

interface Constant {
  readonly object: Members;
  readonly name: string;
  /** Its members before the first call. */
  readonly copy: Members;
  readonly size: number;
}

/** Each call looks for copies of changes, so that covers only the nearest constants, with so many members in all. */
const WATCHED_MEMBERS_MAX = 64;

const constants = new WeakMap<object, Constant>();
/** The nearest constants of each function of a projection. */
const watched = new WeakMap<object, Set<Constant>>();

/** Call it before the first call of any of the projections. */
export function copyConstants(projections: readonly Projection[]): void {
  for (const { key, fold, emit } of projections)
    for (const code of [key, fold, emit]) if (code && !watched.has(code)) watched.set(code, copyConstantsOf(code));
}

/** Returns the nearest ones. */
function copyConstantsOf(code: object): Set<Constant> {
  const nearest = new Set<Constant>();
  let members = 0;
  for (const [object, name] of findObjects(code)) {
    const constant = constants.get(object) ?? { object, name, copy: { ...object }, size: Object.keys(object).length };
    constants.set(object, constant);
    if (members + constant.size >= WATCHED_MEMBERS_MAX) continue;
    members += constant.size + 1;
    nearest.add(constant);
  }
  return nearest;
}

/** Returns a changed constant that a result of `code` has, or whose change it has copied. `text` is its JSON. */
export function findChange(code: object, result: unknown, text: string): Constant | undefined {
  const nearest = watched.get(code);
  for (const constant of nearest ?? []) {
    if (!isChanged(constant)) continue;
    if (hasCopy(text, constant)) return constant;
    // It is a cache, which would make each call slower as it grows.
    if (Object.keys(constant.object).length > WATCHED_MEMBERS_MAX) nearest!.delete(constant);
  }
  return isObject(result) ? findWithin(result) : undefined;
}

/** An object that the module has made since it was loaded has no copy. Freezing it makes the next change throw. */
function findWithin(object: object): Constant | undefined {
  const constant = constants.get(object);
  if (constant === undefined) Object.freeze(object);
  else if (isChanged(constant)) return constant;
  for (const member of Array.isArray(object) ? object : Object.values(object)) {
    const changed = isObject(member) ? findWithin(member) : undefined;
    if (changed !== undefined) return changed;
  }
  return undefined;
}

function isChanged({ object, copy, size }: Constant): boolean {
  const names = Object.keys(object);
  return names.length !== size || names.some((name) => !Object.is(object[name], copy[name]));
}

/** Whether a list in the text begins with all items of the list, or an object has a changed member of the object. */
function hasCopy(text: string, { object, copy }: Constant): boolean {
  const has = (part: string | undefined, end: string): boolean =>
    part !== undefined && (text.includes(part + end) || text.includes(`${part},`));
  if (Array.isArray(object)) return object.length > 0 && has(textOf(object)?.slice(0, -1), ']');
  return Object.entries(object).some(
    ([name, value]) => value !== undefined && value !== copy[name] && has(textOf({ [name]: value })?.slice(1, -1), '}'),
  );
}

/** Returns undefined for a value that no result can have. */
function textOf(value: object): string | undefined {
  try {
    return writeExact(value);
  } catch {
    return undefined;
  }
}
