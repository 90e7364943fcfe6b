import { DELETION, type FieldShape, type RegisterChange, type ViewChange } from '@tidemark/views';
import type { Merge, Spot } from './declaration.ts';
import { isNameTooLong } from './reducer.ts';
import { type Frame, type NameMatcher, type Scope, loneVariable, parseTemplate, textOf, valueOf } from './template.ts';

/** The fields of each kind. */
export type Documents = NameMatcher<NameMatcher<Merge>>;

/**
 * Adds the changes of the op at `seq`. Returns why the op cannot be folded, without quoting its content, or null if it
 * can.
 */
type Write = (frame: Frame, seq: bigint, changes: ViewChange[]) => string | null;

const VERBS = ['set', 'add', 'remove', 'count'] as const;
type Verb = (typeof VERBS)[number];

const MERGES_OF: Readonly<Record<Verb, readonly Merge[]>> = {
  set: ['last', 'first'],
  add: ['set', 'grow_only', 'list', 'latest'],
  remove: ['set', 'list', 'latest'],
  count: ['counter'],
};

const SHAPES: Readonly<Record<Merge, FieldShape>> = {
  last: 'register',
  first: 'register',
  set: 'set',
  grow_only: 'set',
  list: 'list',
  latest: 'latest',
  counter: 'counter',
};

export const MERGES = Object.keys(SHAPES) as readonly Merge[];

/** Compiles one entry of `writes`: what the op does to one document. */
export function compileWrite(spot: Spot, scope: Scope, documents: Documents): Write {
  const members = spot.members(['kind', 'id'], ['rank', 'delete', ...VERBS]);
  const verbs = VERBS.filter((verb) => members[verb] !== undefined);
  if (members.delete?.isTrue() && verbs.length > 0) members.delete.fail(`cannot be combined with ${verbs.join(', ')}`);
  if (!members.delete && verbs.length === 0) spot.fail(`expected one of ${VERBS.join(', ')}, delete`);
  if (members.rank && !members.set) members.rank.fail('only `set` has a rank');
  const kind = documents.resolve(members.kind, parseTemplate(members.kind, scope));
  const [fields, ...more] = kind.declarations;
  if (fields === undefined || more.length > 0) return members.kind.fail('can be more than one kind');
  const id = textOf(members.id, parseTemplate(members.id, scope));
  const rank = members.rank ? compileRank(members.rank, scope) : () => 0n;
  const writes = VERBS.flatMap((verb) => {
    return (members[verb]?.entries() ?? []).map(([name, value]) => compileField(verb, name, value, scope, fields));
  });
  return (frame, seq, changes) => {
    const target = { kind: kind.name(frame), id: id(frame), rank: rank(frame), seq };
    if (isNameTooLong(target.kind) || isNameTooLong(target.id)) return 'the name of the document is too long';
    if (members.delete) changes.push(deletionBy(frame, target));
    for (const write of writes) {
      const problem = write(frame, target, changes);
      if (problem !== null) return problem;
    }
    return null;
  };
}

function deletionBy({ op: { lamport, site } }: Frame, { kind, id, seq }: Target): RegisterChange {
  const version = { rank: 0n, lamport, site, seq };
  return { effect: 'register', kind, id, ...DELETION, value: 'true', rule: 'higher', version };
}

/** A constant, an integer of the op, or one of two constants. */
function compileRank(spot: Spot, scope: Scope): (frame: Frame) => bigint {
  if (spot.isObject()) return rankOfTwo(spot, scope);
  if (typeof spot.value === 'string') return integerOf(spot, scope);
  const constant = BigInt(spot.integer());
  return () => constant;
}

function rankOfTwo(spot: Spot, scope: Scope): (frame: Frame) => bigint {
  const members = spot.members(['equal', 'then', 'else']);
  const [a, b, ...more] = members.equal.items().map((side) => textOf(side, parseTemplate(side, scope)));
  if (a === undefined || b === undefined || more.length > 0) return members.equal.fail('expected two strings');
  const [whenEqual, otherwise] = [BigInt(members.then.integer()), BigInt(members.else.integer())];
  return (frame) => (a(frame) === b(frame) ? whenEqual : otherwise);
}

/** A template that is the name of an integer. */
function integerOf(spot: Spot, scope: Scope): (frame: Frame) => bigint {
  const variable = loneVariable(parseTemplate(spot, scope));
  if (variable?.type !== 'integer') spot.fail('expected a single name that is an integer');
  if (variable.nullable) spot.fail(`{${variable.name}} may be null`);
  return (frame) => variable.get(frame) as bigint;
}

/** The document that is written, by the op at `seq`. */
interface Target {
  readonly kind: string;
  readonly id: string;
  readonly rank: bigint;
  readonly seq: bigint;
}

type FieldWrite = (frame: Frame, target: Target, changes: ViewChange[]) => string | null;

function compileField(verb: Verb, name: string, spot: Spot, scope: Scope, fields: NameMatcher<Merge>): FieldWrite {
  const field = fields.resolve(spot, parseTemplate(spot, scope, name));
  const misfit = field.declarations.find((merge) => !MERGES_OF[verb].includes(merge));
  if (misfit) spot.fail(`\`${verb}\` cannot be used on a field that is merged as ${misfit}`);
  const cells = { set, add, remove, count }[verb](spot, scope);
  return (frame, target, changes) => {
    const fieldName = field.name(frame);
    if (isNameTooLong(fieldName)) return 'the name of a field is too long';
    for (const change of cells(frame, target, fieldName, field.declarationOf(fieldName))) {
      if (change.shape !== 'register' && (change.member === '' || isNameTooLong(change.member)))
        return 'a tag is empty or too long';
      changes.push(change);
    }
    return null;
  };
}

/** The cells of one field that one op writes. */
type Cells = (frame: Frame, target: Target, field: string, merge: Merge) => readonly ViewChange[];

/** The register of the field. An object is one value, so its members change together. */
function set(spot: Spot, scope: Scope): Cells {
  const value = valueOf(spot, scope);
  return (frame, target, field, merge) => {
    const rule = merge === 'last' ? 'higher' : 'lower';
    return [cell(frame, target, field, merge, '', value(frame), rule, target.rank)];
  };
}

/**
 * Writes one cell per add, named by the op's id, so that a remove takes away the adds that it has seen and no later
 * one. In a field that only grows, the element itself names the cell, so any number of adds of it make one cell.
 */
function add(spot: Spot, scope: Scope): Cells {
  const value = valueOf(spot, scope);
  return (frame, target, field, merge) => {
    const element = value(frame);
    const member = merge === 'grow_only' ? element : frame.op.opId;
    return [cell(frame, target, field, merge, member, element, 'lower')];
  };
}

function remove(spot: Spot, scope: Scope): Cells {
  const pieces = parseTemplate(spot, scope);
  const lone = loneVariable(pieces);
  const text = lone?.type === 'list' ? null : textOf(spot, pieces);
  return (frame, { kind, id, seq }, field, merge) => {
    const tags = text === null ? (lone?.get(frame) as readonly string[]) : [text(frame)];
    return tags.map((member) => ({ effect: 'remove', kind, id, field, shape: SHAPES[merge], member, seq }));
  };
}

/** The newest total of each site. Writing a total twice is idempotent; adding a step twice would not be. */
function count(spot: Spot, scope: Scope): Cells {
  const total = integerOf(spot, scope);
  return (frame, target, field, merge) => {
    return [cell(frame, target, field, merge, String(frame.op.site), String(total(frame)), 'higher')];
  };
}

function cell(
  { op: { lamport, site } }: Frame,
  { kind, id, seq }: Target,
  field: string,
  merge: Merge,
  member: string,
  value: string,
  rule: 'higher' | 'lower',
  rank = 0n,
): RegisterChange {
  const version = { rank, lamport, site, seq };
  return { effect: 'register', kind, id, field, shape: SHAPES[merge], member, value, rule, version };
}
