import { createHash } from 'node:crypto';
import { Fault, asFault } from '@tidemark/kernel';
import { JsonNumber, JsonObject, type JsonValue, readJson } from '@tidemark/wire';

/**
 * The file format of declared reducers, version 1; docs/reducers.md explains every key. A `Template` is text with
 * `{name}` in it, where a name is one of the op's fields or one that `read` defines.
 */
export interface Declaration {
  readonly version: 1;
  /** The declaration of each domain. */
  readonly domains: Readonly<Record<string, DomainDeclaration>>;
}

type Template = string;

export interface DomainDeclaration {
  /** Where retention has deleted ops, it must be raised whenever the result for some op changes. */
  readonly revision: number;
  /**
   * The fields' declarations, by kind and then by field. A name that ends in `*` matches every name with that prefix.
   */
  readonly documents: Readonly<Record<string, Readonly<Record<string, FieldDeclaration>>>>;
  /** The order is irrelevant, because no two entries may match the same op. */
  readonly ops: readonly OpDeclaration[];
}

/** How two writes of one field are merged. */
export type Merge = 'last' | 'first' | 'set' | 'grow_only' | 'list' | 'latest' | 'counter';

type FieldDeclaration = Merge | { readonly merge: Merge; readonly indexed: true };

interface OpDeclaration {
  /** Which ops match: each named text must be one of these. */
  readonly when: Readonly<Record<string, string | readonly string[]>>;
  /** How texts of the op are parsed, in this order. An op that cannot be parsed is refused. */
  readonly read?: Readonly<Record<string, Reading>>;
  readonly writes: readonly WriteDeclaration[];
}

export type MemberType = 'text' | 'integer' | 'json' | 'text?' | 'integer?' | 'json?';

type Reading =
  | 'text'
  | 'integer'
  | 'json'
  | { readonly text: { readonly not_blank?: true; readonly empty_is_null?: true; readonly bytes_max?: number } }
  | { readonly integer: { readonly min: number } }
  | { readonly json: Readonly<Record<string, MemberType>> }
  | { readonly list: { readonly by: string; readonly count_max?: number; readonly bytes_max?: number } }
  | { readonly split: { readonly by: string; readonly into: readonly string[] } };

/**
 * A template, a literal, or an object of such values. A template that is a single name keeps the type of what it names.
 */
type ValueDeclaration = Template | number | boolean | null | { readonly [member: string]: ValueDeclaration };

type RankDeclaration =
  | number
  | Template
  | { readonly equal: readonly [Template, Template]; readonly then: number; readonly else: number };

/** What the op does to one document. */
interface WriteDeclaration {
  readonly kind: Template;
  readonly id: Template;
  /** The rank of the fields of `set`, which is compared before lamport and site. */
  readonly rank?: RankDeclaration;
  readonly set?: Readonly<Record<Template, ValueDeclaration>>;
  readonly add?: Readonly<Record<Template, ValueDeclaration>>;
  /** The tags of the adds to remove: one tag, or a list. */
  readonly remove?: Readonly<Record<Template, Template>>;
  /** The running total of the op's site, not a step. */
  readonly count?: Readonly<Record<Template, Template>>;
  /** Deletes the document with everything that was written before. */
  readonly delete?: true;
}

/** Parses the text of a declaration. Refuses duplicate keys, and numbers that JavaScript would round. */
export function parseDeclaration(text: string, file: string): unknown {
  const spot = new Spot(null, file);
  let value: JsonValue;
  try {
    value = readJson(text);
  } catch (thrown) {
    return spot.fail(asFault(thrown).message);
  }
  return plain(value, spot);
}

function plain(value: JsonValue, spot: Spot): unknown {
  if (value instanceof JsonNumber) {
    const number = Number(value.text);
    return Number.isSafeInteger(number) ? number : spot.fail('expected an integer within ±(2^53 - 1)');
  }
  if (Array.isArray(value)) return value.map((item, at) => plain(item, spot.below(String(at), null)));
  if (!(value instanceof JsonObject)) return value;
  for (const key of value.repeated) spot.below(key, null).fail('duplicate key');
  return Object.fromEntries([...value.members].map(([key, member]) => [key, plain(member, spot.below(key, null))]));
}

/**
 * Differs when the result for some op may differ. The order of members and of `ops`, and indexes, change no result. The
 * revision is left out, because digests are compared where revisions are equal.
 */
export function digestOf({ documents, ops }: DomainDeclaration, more: readonly string[] = []): string {
  const fields = Object.entries(documents).map(([kind, fields]) =>
    Object.entries(fields).map(([field, merge]) => [kind, field, typeof merge === 'string' ? merge : merge.merge]),
  );
  const parts = [...fields.flat(), ...ops, ...more].map((part) => JSON.stringify(part, sortMembers));
  return createHash('sha256').update(parts.sort().join('\n')).digest('hex').slice(0, 16);
}

function sortMembers(_key: string, value: unknown): unknown {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return value;
  return Object.fromEntries(Object.entries(value).sort(([a], [b]) => (a < b ? -1 : 1)));
}

/** A value in a file and where it is: every problem names the file and the JSON pointer. */
export class Spot {
  readonly value: unknown;
  readonly #file: string;
  readonly #pointer: string;

  constructor(value: unknown, file: string, pointer = '') {
    this.value = value;
    this.#file = file;
    this.#pointer = pointer;
  }

  fail(problem: string): never {
    throw new Fault('misconfigured', this.about(problem));
  }

  /** The problem, after the file and the place. */
  about(problem: string): string {
    return `${this.#file}: ${this.#pointer === '' ? '/' : this.#pointer}: ${problem}`;
  }

  /** The members of an object, in their order. */
  entries(): readonly (readonly [string, Spot])[] {
    if (!isObject(this.value)) this.fail('expected an object');
    return Object.entries(this.value).map(([name, value]) => [name, this.below(name, value)]);
  }

  /** The members of an object that has all `required` ones and no others than `optional` ones. */
  members<R extends string, O extends string = never>(
    required: readonly R[],
    optional: readonly O[] = [],
  ): Readonly<Record<R, Spot>> & Readonly<Partial<Record<O, Spot>>> {
    const members = Object.fromEntries(this.entries());
    const known: readonly string[] = [...required, ...optional];
    for (const [name, spot] of Object.entries(members)) if (!known.includes(name)) spot.fail('unknown key');
    for (const name of required) if (!Object.hasOwn(members, name)) this.fail(`${name} is missing`);
    return members as Record<R, Spot> & Partial<Record<O, Spot>>;
  }

  /** The only member of an object, which must have one of these names. */
  only<N extends string>(names: readonly N[]): readonly [N, Spot] {
    const members = this.members([], names);
    const [name, ...more] = Object.keys(members) as N[];
    if (name === undefined || more.length > 0) this.fail(`expected one of ${names.join(', ')}`);
    return [name, members[name] as Spot];
  }

  items(): readonly Spot[] {
    if (!Array.isArray(this.value)) this.fail('expected an array');
    return this.value.map((value: unknown, at) => this.below(String(at), value));
  }

  filledItems(): readonly Spot[] {
    const items = this.items();
    return items.length > 0 ? items : this.fail('expected a non-empty array');
  }

  text(): string {
    if (typeof this.value !== 'string') this.fail('expected a string');
    return this.value;
  }

  filledText(): string {
    return this.text() || this.fail('expected a non-empty string');
  }

  oneOf<T extends string>(names: readonly T[]): T {
    return names.find((name) => name === this.value) ?? this.fail(`expected one of ${names.join(', ')}`);
  }

  integer(min = Number.MIN_SAFE_INTEGER): number {
    if (!Number.isSafeInteger(this.value)) this.fail('expected an integer within ±(2^53 - 1)');
    const integer = this.value as number;
    return integer >= min ? integer : this.fail(`expected an integer of at least ${min}`);
  }

  isTrue(): true {
    return this.value === true || this.fail('expected true');
  }

  isObject(): boolean {
    return isObject(this.value);
  }

  /** A member or item of this value. */
  below(name: string, value: unknown): Spot {
    return new Spot(value, this.#file, `${this.#pointer}/${name.replaceAll('~', '~0').replaceAll('/', '~1')}`);
  }
}

function isObject(value: unknown): value is object {
  return typeof value === 'object' && value !== null && !Array.isArray(value);
}
