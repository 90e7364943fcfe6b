/**
 * All keys and tenants share the objects of a module, such as a constant first state. What one call writes into such an
 * object must not reach the results of others (PRJ-1). There are two checks:
 *
 * 1. The objects that the code can reach are copied before its first call. A result may not have one that has changed,
 *    or its spread.
 * 2. The search misses some, such as those that are made later. So results are frozen, and some calls are repeated.
 *
 * Freezing the whole module instead would break the caches of bundled packages.
 */
import { type Members, findObjects, isInEsModule, isObject } from './captures.ts';
import { BadResult, writeExact } from './exact-json.ts';
import type { Projection } from './projection.ts';

interface Constant {
  readonly object: Members;
  readonly name: string;
  /** Its members before the first call. */
  readonly copy: Members;
  readonly names: readonly string[];
}

/** What is known of one function of a projection. */
interface Guard {
  /** Sloppy code ignores an assignment to a frozen object, so its constants are only compared. */
  readonly isStrict: boolean;
  /** The nearest constants that look like a state. A result may have a spread of one. */
  readonly templates: Set<Constant>;
}

/** A call of `fold`, which can be made again. */
export interface FoldAgain {
  /** The JSON of its result. */
  readonly text: string;
  readonly call: () => unknown;
  /** Whether to repeat it without a suspicion. */
  readonly isRepeated: boolean;
}

/** What a walk through a result needs, and what it finds. */
interface Walk {
  readonly isStrict: boolean;
  /** The templates that have changed. */
  readonly suspects: readonly Constant[];
  readonly spread: Set<Constant>;
  /** The objects without a copy that were not frozen before. */
  readonly frozen: object[];
  /** The name of a changed object in the result. */
  changed: string | undefined;
}

export const SHARED_FIX = 'change a deep copy, because all keys share the objects of a module';

/** Each call compares all templates, so they are few and small. */
const TEMPLATES_MAX = 8;
const TEMPLATE_MEMBERS_MAX = 32;
/** Two results may differ because a clock has ticked, which harms no other key. So many do not. */
const DIFFERENT_RESULTS_MAX = 5;

const constants = new WeakMap<object, Constant>();
const guards = new WeakMap<object, Guard>();
/** The objects that a failed call may have changed. */
const damaged = new WeakSet<object>();

/** Call it before the first call of any of the projections. */
export function copyConstants(projections: readonly Projection[]): void {
  for (const code of projections.flatMap(({ key, fold, emit }) => [key, fold, emit])) {
    if (code === undefined || guards.has(code)) continue;
    const reached = Array.from(findObjects(code), ([object, name]) =>
      constants.getOrInsertComputed(object, () => ({ object, name, copy: { ...object }, names: Object.keys(object) })),
    );
    const templates = new Set(reached.filter(isTemplate).slice(0, TEMPLATES_MAX));
    guards.set(code, { isStrict: isInEsModule(code), templates });
  }
}

/** Tables and the counters of a coverage tool have numbers as names. */
const isTemplate = ({ names }: Constant): boolean =>
  names.length <= TEMPLATE_MEMBERS_MAX && !/^\d/.test(names[0] ?? '');

/** Throws BadResult if a result of `code` has a change of its module. A repeated call mostly throws with its line. */
export function checkResult(code: object, result: unknown, again?: FoldAgain): void {
  const { isStrict = false, templates } = guards.get(code) ?? {};
  const suspects = [...(templates ?? [])].filter(isChanged);
  const walk: Walk = { isStrict, suspects, spread: new Set(), frozen: [], changed: undefined };
  if (isObject(result)) freeze(result as Members, walk);
  try {
    if (again?.isRepeated) checkRepeats(again);
  } catch (thrown) {
    for (const object of walk.frozen) damaged.add(object);
    throw thrown;
  }
  const spread = [...walk.spread].find((template) => !isCache(template, again));
  const name = (walk.changed ?? spread?.name)?.slice(-100);
  if (spread !== undefined) damaged.add(spread.object);
  if (name !== undefined) throw new BadResult(`the result has what a call has written into ${name}: ${SHARED_FIX}`);
  // A cache would make each call slower as it grows.
  for (const suspect of suspects)
    if (Object.keys(suspect.object).length > TEMPLATE_MEMBERS_MAX && !damaged.has(suspect.object))
      templates!.delete(suspect);
}

function freeze(object: Members, walk: Walk): void {
  const constant = constants.get(object);
  if (constant !== undefined) {
    if (isChanged(constant)) walk.changed = constant.name;
  } else if (Object.isExtensible(object)) walk.frozen.push(object);
  else if (damaged.has(object)) walk.changed = 'an object of its module';
  for (const suspect of walk.suspects) if (isSpreadOf(object, suspect)) walk.spread.add(suspect);
  for (const member of Array.isArray(object) ? object : Object.values(object))
    if (isObject(member)) freeze(member as Members, walk);
  if (constant === undefined || walk.isStrict) Object.freeze(object);
}

/** A cache begins empty, and the call gives the same result while it is empty again. */
function isCache({ object, names }: Constant, again: FoldAgain | undefined): boolean {
  if (names.length > 0 || Object.isFrozen(object)) return false;
  if (again === undefined) return true;
  const members = { ...object };
  try {
    clear(object);
    return writeExact(again.call()) === again.text;
  } finally {
    Object.assign(clear(object), members);
  }
}

function clear(object: Members): Members {
  if (Array.isArray(object)) object.length = 0;
  else for (const name of Object.keys(object)) Reflect.deleteProperty(object, name);
  return object;
}

function checkRepeats({ call, text }: FoldAgain): void {
  let last = text;
  for (let results = 1; results < DIFFERENT_RESULTS_MAX; results++) {
    const next = writeExact(call());
    if (next === last) return;
    last = next;
  }
  throw new BadResult(`fold gave another result each time for one event: use no random values, and ${SHARED_FIX}`);
}

function isChanged({ object, copy, names }: Constant): boolean {
  const now = Object.keys(object);
  return now.length !== names.length || now.some((name) => !Object.is(object[name], copy[name]));
}

/** Whether this object of a result has all members of the template, and one of them with its changed value. */
function isSpreadOf(result: Members, { object, copy }: Constant): boolean {
  const names = Object.keys(object);
  const hasChange = (name: string): boolean => object[name] !== copy[name] && object[name] === result[name];
  return names.every((name) => Object.hasOwn(result, name)) && names.some(hasChange);
}
