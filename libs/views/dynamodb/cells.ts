import type { AttributeValue } from '@aws-sdk/client-dynamodb';
import { Fault } from '@tidemark/kernel';
import { type CellChange, isTagged, seqOf } from '../changes.ts';
import type {
  CellName,
  Document,
  DocumentField,
  FieldShape,
  Member,
  RegisterChange,
  RegisterVersion,
  RemoveChange,
  StoredCell,
} from '../port.ts';
import { type Item, type Update, escaped, idOf, unescaped } from './views-table.ts';

/**
 * A cell is an attribute of its document's item, named `<field>#<member>`, with `%` and `#` of the field escaped: a map
 * of its shape `s`, value `v` and strength `w`. A removed cell has `s`, the seq `x` of the remove and, once its add was
 * seen, `a`: the add's seq or strength. The item's own attributes have no `#` in their names.
 */
export type Cell = Readonly<Record<string, AttributeValue>>;

/**
 * If `cell` is null, the stored cell is marked as removed by the update itself, which keeps its add without reading it
 * first.
 */
export interface CellWrite {
  readonly change: CellChange;
  readonly name: string;
  readonly cell: Cell | null;
}

export function cellWrite(change: CellChange): CellWrite {
  const name = nameOfCell(change);
  if (change.effect === 'remove') {
    const isSeen = change.added !== undefined || !isTagged(change);
    return { change, name, cell: isSeen ? removedCell(change) : null };
  }
  const w = { S: strengthOf(change.version, change.rule) };
  return { change, name, cell: { s: { S: change.shape }, v: { S: change.value }, w } };
}

export function nameOfCell({ field, member }: Pick<CellName, 'field' | 'member'>): string {
  return `${escaped(field)}#${member}`;
}

function removedCell({ shape, seq, added }: RemoveChange & { readonly added?: bigint }): Cell {
  return { s: { S: shape }, x: { N: String(seq) }, ...(added === undefined ? {} : { a: { N: String(added) } }) };
}

/** Returns what remains to be written of the cell, given the stored item, or null if nothing does. */
export function leftOf(write: CellWrite, item: Item | undefined): CellWrite | null {
  const stored = item?.[write.name]?.M;
  const { change, cell } = write;
  if (change.effect === 'remove') {
    if (stored?.['x'] !== undefined) return null;
    return stored === undefined && cell === null ? { ...write, cell: removedCell(change) } : write;
  }
  const strength = stored?.['w']?.S;
  const isWeaker = strength !== undefined && strength < (cell?.['w']?.S ?? '');
  return stored === undefined || isWeaker ? write : null;
}

/** Returns by how many bytes the item grows with the cell. */
export function growth(write: CellWrite, item: Item | undefined): number {
  const { name } = write;
  const stored = item?.[name];
  const before = stored === undefined ? 0 : attributesBytes({ [name]: stored });
  return attributesBytes({ [name]: { M: cellAfter(write, item) } }) - before;
}

function cellAfter({ change, name, cell }: CellWrite, item: Item | undefined): Cell {
  if (cell !== null) return cell;
  const { v: _, w: a = { S: '' }, ...kept } = item?.[name]?.M ?? {};
  return { ...kept, a, x: { N: String(seqOf(change)) } };
}

/** The seqs of a removed member's add and remove, or null if it is present, or its add was not seen. */
export function seqsOfRemoved({ M: cell = {} }: AttributeValue): readonly [added: bigint, removed: bigint] | null {
  const { x, a } = cell;
  if (x?.N === undefined || a === undefined) return null;
  return [a.N === undefined ? versionOf(a.S ?? '').seq : BigInt(a.N), BigInt(x.N)];
}

/** Returns, for each cell, the seq of the op that removed or wrote it. */
export function seqsIn(item: Item): bigint[] {
  const cells = Object.values(item).filter(({ M }) => M !== undefined);
  return cells.map((cell) => BigInt(cell.M?.['x']?.N ?? versionOf(textOf(item, cell, 'w')).seq));
}

/** Returns the document with the members that are present, possibly none. */
export function toDocument(kind: string, item: Item): Document {
  const fields = new Map<string, DocumentField & { readonly members: Map<string, Member> }>();
  const id = idOf(item['sk']!.S!);
  for (const [name, cell] of Object.entries(item)) {
    const at = name.indexOf('#');
    if (at < 0 || cell.M?.['x'] !== undefined) continue;
    const field = unescaped(name.slice(0, at));
    const known = fields.get(field) ?? { shape: textOf(item, cell, 's') as FieldShape, members: new Map() };
    const version = versionOf(textOf(item, cell, 'w'));
    known.members.set(name.slice(at + 1), { value: textOf(item, cell, 'v'), version });
    fields.set(field, known);
  }
  return { kind, id, fields };
}

/** All cells of the document, also removed ones. */
export function toCells(kind: string, item: Item): StoredCell[] {
  const id = idOf(item['sk']!.S!);
  return Object.entries(item).flatMap(([name, cell]): StoredCell | [] => {
    const at = name.indexOf('#');
    if (at < 0) return [];
    const shape = textOf(item, cell, 's') as FieldShape;
    const named = { kind, id, field: unescaped(name.slice(0, at)), member: name.slice(at + 1), shape };
    const removed = cell.M?.['x']?.N;
    if (removed === undefined)
      return {
        ...named,
        effect: 'register',
        value: textOf(item, cell, 'v'),
        version: versionOf(textOf(item, cell, 'w')),
      };
    const [added] = seqsOfRemoved(cell) ?? [];
    return { ...named, effect: 'remove', seq: BigInt(removed), ...(added !== undefined && { added }) };
  });
}

function textOf(item: Item, cell: AttributeValue, part: string): string {
  const text = cell.M?.[part]?.S;
  if (text !== undefined) return text;
  throw new Fault('corrupt', `a cell of the document ${JSON.stringify(item['sk']?.S)} has no attribute ${part}`);
}

/**
 * The request that writes the cells, on the condition that each of them changes something. `settled`: the document's
 * attribute of that name, where some of the changes have no higher seq and are known not to be repeats, or null if none
 * of the changes may be at or below it.
 */
export function updateOf(cells: readonly CellWrite[], settled: string | null): Update {
  const parts = new UpdateParts();
  for (const [nth, cell] of cells.entries()) parts.add(cell, nth);
  const tagged = cells.flatMap(({ change }) => (isTagged(change) ? [seqOf(change)] : []));
  if (tagged.length > 0) {
    parts.names['#settled'] = 'settled';
    const lowest = tagged.reduce((low, seq) => (seq < low ? seq : low));
    parts.values[':settled'] = { N: settled ?? String(lowest) };
    parts.conditions.push(
      settled === null ? '(attribute_not_exists(#settled) OR #settled < :settled)' : '#settled = :settled',
    );
  }
  return parts.update();
}

class UpdateParts {
  readonly names: Record<string, string> = {};
  readonly values: Record<string, AttributeValue> = {};
  readonly conditions: string[] = [];
  readonly #set: string[] = [];
  readonly #remove: string[] = [];

  add({ change, name, cell }: CellWrite, nth: number): void {
    const at = `#c${nth}`;
    this.names[at] = name;
    if (cell === null) {
      for (const part of ['a', 'v', 'w', 'x']) this.names[`#${part}`] = part;
      this.values[`:x${nth}`] = { N: String(seqOf(change)) };
      this.#set.push(`${at}.#a = ${at}.#w, ${at}.#x = :x${nth}`);
      this.#remove.push(`${at}.#v, ${at}.#w`);
      this.conditions.push(`attribute_exists(${at}.#w)`);
      return;
    }
    this.values[`:c${nth}`] = { M: cell };
    this.#set.push(`${at} = :c${nth}`);
    if (change.effect === 'remove') {
      this.names['#x'] = 'x';
      this.conditions.push(`attribute_not_exists(${at}.#x)`);
    } else {
      [this.names['#w'], this.values[`:w${nth}`]] = ['w', cell['w']!];
      this.conditions.push(`(attribute_not_exists(${at}) OR ${at}.#w < :w${nth})`);
    }
  }

  update(): Update {
    const remove = this.#remove.length === 0 ? '' : ` REMOVE ${this.#remove.join(', ')}`;
    const { names, values, conditions } = this;
    return { set: `SET ${this.#set.join(', ')}${remove}`, condition: conditions.join(' AND '), names, values };
  }
}

type Rule = RegisterChange['rule'];

const DIGITS = 16;
const TOP = 2n ** 64n - 1n;
const MIDDLE = 2n ** 63n;

/**
 * A version as a text whose bytes compare as the rule does: the greater text wins. One comparison in a condition then
 * decides, instead of one for each part, and a request has room for many cells. Sixteen hexadecimal digits each for
 * rank, lamport, site and seq; parts of which the lowest wins are subtracted from the maximum. The first character, `h`
 * or `l`, is the rule.
 */
export function strengthOf({ rank, lamport, site, seq }: RegisterVersion, rule: Rule): string {
  const parts = [rank, lamport, site].map((part) => (rule === 'higher' ? up(part) : down(part)));
  return `${rule[0]}${parts.join('')}${down(seq)}`;
}

export function versionOf(strength: string): RegisterVersion {
  const read = strength.startsWith('h') ? readUp : readDown;
  const part = (nth: number) => strength.slice(1 + nth * DIGITS, 1 + (nth + 1) * DIGITS);
  return { rank: read(part(0)), lamport: read(part(1)), site: read(part(2)), seq: readDown(part(3)) };
}

const hex = (value: bigint) => value.toString(16).padStart(DIGITS, '0');
const up = (value: bigint) => hex(value + MIDDLE);
const down = (value: bigint) => hex(TOP - (value + MIDDLE));
const readUp = (text: string) => BigInt(`0x${text}`) - MIDDLE;
const readDown = (text: string) => TOP - BigInt(`0x${text}`) - MIDDLE;

/** DynamoDB's limit for an item: names and values, including the key. */
export const ITEM_BYTES_MAX = 400 * 1024;

/** What DynamoDB counts for the attributes; sometimes a byte less, and never more. */
export function attributesBytes(attributes: Readonly<Record<string, AttributeValue>>): number {
  let bytes = 0;
  for (const [name, value] of Object.entries(attributes)) bytes += Buffer.byteLength(name) + valueBytes(value);
  return bytes;
}

function valueBytes({ S, N, M }: AttributeValue): number {
  if (S !== undefined) return Buffer.byteLength(S);
  // A map takes three bytes, and one for each element. Two digits share a byte.
  return M === undefined ? 1 + ((N?.length ?? 0) >>> 1) : 3 + Object.keys(M).length + attributesBytes(M);
}
