/**
 * All keys and tenants share the objects of a module, such as a constant first state. What one call writes into such an
 * object must not reach the results of others (PRJ-1). There are two checks:
 *
 * 1. The objects that the code can reach are copied before its first call. A result may not have one that has changed.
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
  /** The nearest constants that look like a state. A result may be a spread of one. */
  readonly templates: readonly Constant[];
}

export const SHARED_FIX = 'change a deep copy, because all keys share the objects of a module';

/** Each call compares all templates, so they are few and small. */
const TEMPLATES_MAX = 8;
const TEMPLATE_MEMBERS_MAX = 32;
/** Two results may differ because a clock has ticked, which harms no other key. So many do not. */
const DIFFERENT_RESULTS_MAX = 5;

const constants = new WeakMap<object, Constant>();
const guards = new WeakMap<object, Guard>();
/** The objects without a copy that a failed call may have changed. */
const damaged = new WeakSet<object>();

/** Call it before the first call of any of the projections. */
export function copyConstants(projections: readonly Projection[]): void {
  for (const code of projections.flatMap(({ key, fold, emit }) => [key, fold, emit])) {
    if (code === undefined || guards.has(code)) continue;
    const reached = Array.from(findObjects(code), ([object, name]) =>
      constants.getOrInsertComputed(object, () => ({ object, name, copy: { ...object }, names: Object.keys(object) })),
    );
    guards.set(code, { isStrict: isInEsModule(code), templates: reached.filter(isTemplate).slice(0, TEMPLATES_MAX) });
  }
}

/** A cache begins empty, and lists and the counters of a coverage tool have numbers as names. */
const isTemplate = ({ names }: Constant): boolean => names.length <= TEMPLATE_MEMBERS_MAX && /^\D/.test(names[0] ?? '');

/**
 * Throws BadResult if a result of `code` has a change of its module, or what `repeat` throws. `repeat` makes the same
 * call again, which finds further changes, and the line of most.
 */
export function checkResult(code: object, result: unknown, repeat?: { call(): unknown; readonly text: string }): void {
  const { isStrict = false, templates = [] } = guards.get(code) ?? {};
  const found: Found = { frozen: [], changed: undefined };
  if (isObject(result)) {
    found.changed = templates.find((template) => isChanged(template) && isSpreadOf(result as Members, template))?.name;
    freeze(result, isStrict, found);
  }
  try {
    if (repeat !== undefined) checkRepeats(repeat.call, repeat.text);
  } catch (thrown) {
    for (const object of found.frozen) damaged.add(object);
    throw thrown;
  }
  if (found.changed !== undefined)
    throw new BadResult(`the result has what a call has written into ${found.changed.slice(-100)}: ${SHARED_FIX}`);
}

interface Found {
  /** The objects without a copy that were not frozen before. */
  readonly frozen: object[];
  /** The name of a changed object. */
  changed: string | undefined;
}

function freeze(object: object, isStrict: boolean, found: Found): void {
  const constant = constants.get(object);
  if (constant !== undefined) {
    if (isChanged(constant)) found.changed = constant.name;
  } else if (Object.isExtensible(object)) found.frozen.push(object);
  else if (damaged.has(object)) found.changed = 'an object of its module';
  for (const member of Array.isArray(object) ? object : Object.values(object))
    if (isObject(member)) freeze(member, isStrict, found);
  if (constant === undefined || isStrict) Object.freeze(object);
}

function checkRepeats(call: () => unknown, first: string): void {
  let last = first;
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

/** Whether the result has all members of the template, and one of them with its changed value. */
function isSpreadOf(result: Members, { object, copy }: Constant): boolean {
  const names = Object.keys(object);
  const hasChange = (name: string): boolean => object[name] !== copy[name] && object[name] === result[name];
  return names.every((name) => Object.hasOwn(result, name)) && names.some(hasChange);
}
