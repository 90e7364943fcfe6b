import { type Op, quoteJson } from '@tidemark/wire';
import type { Spot } from './declaration.ts';

/** `json`: text that is one JSON value. `list`: non-empty texts. */
export type PartType = 'text' | 'integer' | 'json' | 'list';
export type TemplateValue = string | bigint | readonly string[] | null;

/** One op while it is reduced, with the parts that `read` has parsed. */
export interface Frame {
  readonly op: Op;
  readonly parts: TemplateValue[];
}

/** A name that templates can use. */
export interface Variable {
  readonly name: string;
  readonly type: PartType;
  readonly nullable: boolean;
  readonly get: (frame: Frame) => TemplateValue;
  /** All possible values, if `when` lists them. */
  readonly allowed: readonly string[] | null;
}

const opField = (name: string, type: PartType, get: (op: Op) => TemplateValue, nullable = false): Variable => ({
  name,
  type,
  nullable,
  get: ({ op }) => get(op),
  allowed: null,
});

const OP_FIELDS: ReadonlyMap<string, Variable> = new Map(
  [
    opField('op_id', 'text', (op) => op.opId),
    opField('lamport', 'integer', (op) => op.lamport),
    opField('site', 'integer', (op) => op.site),
    opField('target_kind', 'text', (op) => op.targetKind),
    opField('target_id', 'text', (op) => op.targetId),
    opField('field', 'text', (op) => op.field),
    opField('op_type', 'text', (op) => op.opType),
    opField('value', 'text', (op) => op.value, true),
    opField('author', 'text', (op) => op.author),
    opField('wall_clock', 'text', (op) => op.wallClock),
  ].map((variable) => [variable.name, variable]),
);

export const isOpField = (name: string): boolean => OP_FIELDS.has(name);

/** The names that the templates of one rule can use. */
export class Scope {
  readonly #variables = new Map(OP_FIELDS);
  readonly #allowed: ReadonlyMap<string, readonly string[]>;
  #slots = 0;

  constructor(allowed: ReadonlyMap<string, readonly string[]>) {
    this.#allowed = allowed;
  }

  find(name: string, spot: Spot): Variable {
    const variable = this.#variables.get(name) ?? spot.fail(`{${name}} is not defined`);
    return { ...variable, allowed: this.#allowed.get(name) ?? null };
  }

  /** Adds a name. Returns the slot of the frame that holds its part. */
  define(name: string, spot: Spot, type: PartType, nullable = false): number {
    if (this.#variables.has(name)) spot.fail(`{${name}} is already defined`);
    return this.redefine(name, type, nullable);
  }

  /** Changes what the name means from here on. */
  redefine(name: string, type: PartType, nullable = false): number {
    const slot = this.#slots++;
    const get = ({ parts }: Frame): TemplateValue => parts[slot] ?? null;
    this.#variables.set(name, { name, type, nullable, get, allowed: null });
    return slot;
  }
}

/** A template as its constant texts and names, in order. */
type Pieces = readonly (string | Variable)[];

const PIECE = /\{([^{}]+)\}|[{}]|[^{}]+/g;

export function parseTemplate(spot: Spot, scope: Scope, text = spot.text()): Pieces {
  return [...text.matchAll(PIECE)].map(([piece, name]) => {
    if (name !== undefined) return scope.find(name, spot);
    return piece === '{' || piece === '}' ? spot.fail('unmatched brace') : piece;
  });
}

/** The variable of a template that consists of a single name. */
export function loneVariable(pieces: Pieces): Variable | null {
  const [first, ...more] = pieces;
  return typeof first === 'object' && more.length === 0 ? first : null;
}

/** The template as text. Refuses names that can be null or are not text. */
export function textOf(spot: Spot, pieces: Pieces): (frame: Frame) => string {
  for (const piece of pieces) {
    if (typeof piece === 'string') continue;
    if (piece.nullable) spot.fail(`{${piece.name}} may be null: declare it as text in \`read\``);
    if (piece.type === 'list' || piece.type === 'json') spot.fail(`{${piece.name}} is a ${piece.type}, not text`);
  }
  const [lone] = pieces;
  if (pieces.length === 1 && lone !== undefined)
    return typeof lone === 'string' ? () => lone : (frame) => String(lone.get(frame));
  return (frame) => {
    let text = '';
    for (const piece of pieces) text += typeof piece === 'string' ? piece : String(piece.get(frame));
    return text;
  };
}

/** The JSON text of a value: a literal, an object or a template. */
export function valueOf(spot: Spot, scope: Scope): (frame: Frame) => string {
  if (spot.isObject()) return objectOf(spot, scope);
  const { value } = spot;
  if (typeof value !== 'string') {
    const literal = value === null || typeof value === 'boolean' ? String(value) : String(spot.integer());
    return () => literal;
  }
  const pieces = parseTemplate(spot, scope);
  const variable = loneVariable(pieces);
  if (variable === null) {
    const text = textOf(spot, pieces);
    return (frame) => quoteJson(text(frame));
  }
  const { type, get } = variable;
  if (type === 'list') spot.fail(`{${variable.name}} is a list, not a value`);
  if (type !== 'text') return (frame) => String(get(frame));
  return (frame) => {
    const part = get(frame);
    return typeof part === 'string' ? quoteJson(part) : 'null';
  };
}

function objectOf(spot: Spot, scope: Scope): (frame: Frame) => string {
  const members = spot
    .entries()
    .map(([name, member], at) => [`${at > 0 ? ',' : ''}${quoteJson(name)}:`, valueOf(member, scope)] as const);
  return (frame) => {
    let text = '{';
    for (const [name, value] of members) text += name + value(frame);
    return `${text}}`;
  };
}

export interface Resolved<T> {
  readonly name: (frame: Frame) => string;
  /** The declaration of a name that `name` has returned. */
  readonly declarationOf: (name: string) => T;
  /** All declarations that the template can lead to. */
  readonly declarations: readonly T[];
}

/**
 * Declared names of kinds or fields: complete names, and prefixes, which end in `*`. No two of them match the same
 * name, so a template leads to one declaration whatever the op holds.
 */
export class NameMatcher<T> {
  readonly #complete = new Map<string, T>();
  readonly #prefixes = new Map<string, T>();
  readonly #others: T | undefined;

  /** `others` is the declaration of all names that match nothing else. */
  constructor(declared: readonly (readonly [string, Spot, T])[], others?: T) {
    this.#others = others;
    for (const [name, spot, declaration] of declared) {
      const clash = declared.find(([other]) => other !== name && overlap(name, other));
      if (clash) spot.fail(`${clash[0]} matches the same names`);
      if (name.endsWith('*')) this.#prefixes.set(name.slice(0, -1), declaration);
      else this.#complete.set(name, declaration);
    }
  }

  /**
   * Finds what a template leads to. Where its names can have any value, the text before the first of them must match a
   * prefix.
   */
  resolve(spot: Spot, pieces: Pieces): Resolved<T> {
    const name = textOf(spot, pieces);
    const texts = everyText(pieces);
    if (texts === null) {
      const prefix = typeof pieces[0] === 'string' ? pieces[0] : '';
      const declaration = this.#byPrefix(prefix) ?? spot.fail(`${prefix}* is not declared in documents`);
      return { name, declarationOf: () => declaration, declarations: [declaration] };
    }
    const byName = new Map(texts.map((text) => [text, this.#find(spot, text)]));
    return { name, declarationOf: (text) => byName.get(text) as T, declarations: [...byName.values()] };
  }

  #find(spot: Spot, name: string): T {
    const declaration = this.#complete.get(name) ?? this.#byPrefix(name);
    return declaration ?? spot.fail(`${name} is not declared in documents`);
  }

  #byPrefix(name: string): T | undefined {
    return [...this.#prefixes].find(([prefix]) => name.startsWith(prefix))?.[1] ?? this.#others;
  }
}

/** Whether some name matches both. */
export function overlap(a: string, b: string): boolean {
  const [wild, other] = a.endsWith('*') ? [a, b] : [b, a];
  if (!wild.endsWith('*')) return a === b;
  const prefix = wild.slice(0, -1);
  return other.startsWith(prefix) || (other.endsWith('*') && prefix.startsWith(other.slice(0, -1)));
}

/** Returns all texts that the template can produce, or null if `when` does not list the values of each of its names. */
function everyText(pieces: Pieces): readonly string[] | null {
  let texts: readonly string[] = [''];
  for (const piece of pieces) {
    const nexts = typeof piece === 'string' ? [piece] : piece.allowed;
    if (nexts === null) return null;
    texts = texts.flatMap((text) => nexts.map((next) => text + next));
  }
  return texts;
}
