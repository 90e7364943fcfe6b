// JavaScript cannot list the variables that a function captures, but V8's inspector can. It opens no port for that.
import { Session } from 'node:inspector';
import { types } from 'node:util';
import { runInThisContext } from 'node:vm';

export type Members = Readonly<Record<string, unknown>>;

/** `name` is a variable, or extends the name of the object that has the link, as `.lines` and the empty text do. */
type Link<Value = unknown> = readonly [name: string, value: Value];

interface Inspected {
  readonly isData: boolean;
  readonly links: readonly Link<object>[];
}

interface Scope {
  readonly description: string;
  readonly object: object;
}

interface RemoteObject {
  readonly objectId?: string;
}

/** Without these limits, the search would go on through a module's packages and tables, and all of Node. */
const FUNCTIONS_MAX = 200;
const OBJECTS_MAX = 10_000;
const MEMBERS_MAX = 1000;
/** An object with more functions is a package, and would take the place of the module's own helpers. */
const METHODS_MAX = 100;
const SCOPES = '[[Scopes]]';
const HANDOVER = 'tidemark.captures';

/** The functions of a module mostly reach the same objects. */
const inspected = new WeakMap<object, Inspected>();

export const isObject = (value: unknown): value is object => typeof value === 'object' && value !== null;

export const isInEsModule = (code: object): boolean =>
  scopesOf(internalsOf(code)).some(({ description }) => description === 'Module');

/**
 * Returns the plain objects and lists that the function can reach and change, the nearest first. Each has a name such
 * as `EMPTY.lines`. It runs no getter.
 */
export function findObjects(code: object): Map<Members, string> {
  const reached = new Map([[code, 'its module']]);
  const found = new Map<Members, string>();
  let functions = 0;
  for (const [object, name] of reached) {
    if (typeof object === 'function' && ++functions > FUNCTIONS_MAX) continue;
    const { isData, links } = inspected.getOrInsertComputed(object, inspect);
    if (isData) found.set(object as Members, name);
    for (const [link, value] of links)
      if (reached.size < OBJECTS_MAX && !reached.has(value))
        reached.set(value, /^\.|^$/.test(link) ? name + link : link);
  }
  return found;
}

function inspect(object: object): Inspected {
  const size = types.isMap(object) ? object.size : Array.isArray(object) ? object.length : Object.keys(object).length;
  if (size > MEMBERS_MAX) return { isData: false, links: [] };
  const prototype = Object.getPrototypeOf(object) as object | null;
  const isPlain = prototype === null || Array.isArray(object) || Object.getPrototypeOf(prototype) === null;
  const members = Object.entries(Object.getOwnPropertyDescriptors(object)).filter(([name]) => name !== 'prototype');
  let links = members.map(([name, { value, get }]): Link => [`.${name}`, value ?? get]);
  // The methods of an instance are in the text of its class.
  if (!isPlain || links.filter(isMethod).length > METHODS_MAX) links = links.filter((link) => !isMethod(link));
  if (typeof object === 'function') links.unshift(...capturesOf(object), ['', prototype]);
  else if (types.isMap(object)) Map.prototype.forEach.call(object, (value) => links.push(['.get()', value]));
  else if (!isPlain) links.push(['', prototype.constructor]);
  const isData = isPlain && !Object.isFrozen(object) && members.every(([, { get }]) => get === undefined);
  return { isData, links: links.filter(isSearched) };
}

const isMethod = ([, value]: Link): boolean => typeof value === 'function';

const isSearched = (link: Link): link is Link<object> =>
  (isObject(link[1]) || isMethod(link)) && !types.isProxy(link[1]) && !ArrayBuffer.isView(link[1]);

/** Returns the captured variables that the function's text mentions, or what it is bound to. */
function capturesOf(code: object): Link[] {
  const internals = internalsOf(code);
  if (!(SCOPES in internals)) return Object.values(internals).map((value) => ['', value]);
  const words = [...new Set(Function.prototype.toString.call(code).match(/[\p{ID_Continue}$]+/gu))];
  return scopesOf(internals).flatMap(({ object }) =>
    words.map((word): Link => [word, Object.getOwnPropertyDescriptor(object, word)?.value]),
  );
}

const scopesOf = (internals: Members): Scope[] =>
  Array.from((internals[SCOPES] ?? []) as ArrayLike<Scope>).filter(({ description }) => description !== 'Global');

/** Returns those of the function's internal properties that hold what it captures. */
function internalsOf(code: object): Members {
  // The inspector evaluates in the main context, and a test runner may have loaded this file into another one.
  const main = runInThisContext('globalThis') as Record<symbol, unknown>;
  const internals = {};
  main[Symbol.for(HANDOVER)] = { code, internals };
  const handover = `globalThis[Symbol.for('${HANDOVER}')]`;
  const session = new Session();
  session.connect();
  try {
    const { result } = ask<{ result: RemoteObject }>(session, 'Runtime.evaluate', { expression: `${handover}.code` });
    const { internalProperties } = ask<{ internalProperties: { name: string; value: RemoteObject }[] }>(
      session,
      'Runtime.getProperties',
      { objectId: result.objectId, ownProperties: true },
    );
    for (const { name, value } of internalProperties) {
      if (!/Scopes|Target|Bound/.test(name) || value.objectId === undefined) continue;
      const functionDeclaration = `function () { ${handover}.internals['${name}'] = this; }`;
      ask(session, 'Runtime.callFunctionOn', { objectId: value.objectId, functionDeclaration });
    }
    return internals;
  } finally {
    session.disconnect();
    delete main[Symbol.for(HANDOVER)];
  }
}

/** A session in the same thread answers before `post` returns. */
function ask<Response>(session: Session, method: string, params: object): Response {
  let outcome: { error: Error | null; response: object | undefined } | undefined;
  session.post(method, params, (error, response) => void (outcome = { error, response }));
  if (outcome!.error) throw outcome!.error;
  return outcome!.response as Response;
}
