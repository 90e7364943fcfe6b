// JavaScript cannot list the variables that a function captures, but V8's inspector can. It opens no port for that.
import { Session } from 'node:inspector';
import { types } from 'node:util';
import { runInThisContext } from 'node:vm';

export type Members = Readonly<Record<string, unknown>>;

/** A variable or member, and its value. */
type Named = readonly [name: string, value: unknown];

interface Scope {
  readonly description: string;
  readonly object: object;
}

interface RemoteObject {
  readonly objectId?: string;
}

/** Without these limits, the search would go on through a module's packages and all of Node. */
const FUNCTIONS_MAX = 200;
const OBJECTS_MAX = 100_000;
const HANDOVER = 'tidemark.captures';

export const isObject = (value: unknown): value is object => typeof value === 'object' && value !== null;

/**
 * Returns the plain objects and lists that the function can reach and change, the nearest first. Each has a name such
 * as `EMPTY.lines`. It runs no code of the module.
 */
export function findObjects(code: object): Map<Members, string> {
  const reached = new Map([[code, 'the function']]);
  const add = ([name, value]: Named): void => {
    if (!isObject(value) && typeof value !== 'function') return;
    if (reached.size >= OBJECTS_MAX || reached.has(value) || types.isProxy(value) || ArrayBuffer.isView(value)) return;
    reached.set(value, name);
  };
  const found = new Map<Members, string>();
  let functionCount = 0;
  for (const [object, name] of reached) {
    if (typeof object === 'function' && ++functionCount <= FUNCTIONS_MAX) capturesOf(object, name).forEach(add);
    if (types.isMap(object)) for (const value of object.values()) add([`${name}.get()`, value]);
    const members = Object.entries(Object.getOwnPropertyDescriptors(object));
    for (const [member, { value, get }] of members)
      if (member !== 'prototype') add([`${name}.${member}`, value ?? get]);
    const prototype = Object.getPrototypeOf(object) as object | null;
    const isPlain = prototype === null || Array.isArray(object) || Object.getPrototypeOf(prototype) === null;
    // The text of a class has its methods.
    if (!isPlain) add([name, typeof object === 'function' ? prototype : prototype.constructor]);
    else if (!Object.isFrozen(object) && members.every(([, { get }]) => !get)) found.set(object as Members, name);
  }
  return found;
}

/** Returns the captured variables that the function's text mentions, without global ones, or what it is bound to. */
function capturesOf(code: object, name: string): Named[] {
  const { '[[Scopes]]': scopes, ...bound } = internalsOf(code);
  if (scopes === undefined) return Object.values(bound).map((value) => [name, value]);
  const words = [...new Set(Function.prototype.toString.call(code).match(/[\p{ID_Continue}$]+/gu))];
  return Array.from(scopes as ArrayLike<Scope>)
    .filter(({ description }) => description !== 'Global')
    .flatMap(({ object }) => words.map((word): Named => [word, Object.getOwnPropertyDescriptor(object, word)?.value]));
}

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
