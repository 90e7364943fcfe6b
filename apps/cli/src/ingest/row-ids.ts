import { hash } from 'node:crypto';
import { JsonObject, type JsonValue, readJson, writeJson } from '@tidemark/wire';
import type { Input, InputEntry, Readable } from '../input/input.ts';

/**
 * The name of a field that an import computes for each record that lacks it. A table chooses these ids by having it as
 * its `id_field`, so its file needs no member of its own for that.
 */
export const WHOLE_ROW = 'whole-row';

export const JOIN_PARTS = 'equal rows in two imports count once, so join the parts of one export first';

/**
 * Gives the rows of one file ids such as `9f86d081884c7d659a2feaa0c55ad015-2`: a hash of the row as it is written, and
 * its occurrence among equal rows. The ids must never change, because they are stored.
 */
export class RowIds {
  readonly #occurrences = new HashTable();

  /** Must see every row of the file, in order, and before anything rewrites it. */
  add(entry: InputEntry): InputEntry {
    if ('error' in entry) return entry;
    const digest = digestOf(entry);
    const occurrence = this.#occurrences.update(digest.readBigUInt64BE(), (count) => count + 1);
    const rowId = `${digest.toString('hex', 0, 16)}-${occurrence}`;
    return { line: entry.line, text: entry.text, rowId };
  }
}

/** Finds equal rows in different inputs. They get the same id, which is wrong for the parts of one export. */
export class SharedRows {
  readonly #inputs: readonly Input[];
  /** For each row, the position of the input in which it was seen first, counted from 1. */
  readonly #owners = new HashTable();

  constructor(inputs: readonly Input[]) {
    this.#inputs = inputs;
  }

  /** Returns the first of these rows that was seen in another input before. An input may be read several times. */
  find(input: Input, entries: readonly InputEntry[]): { line: number; other: Input } | null {
    const position = this.#inputs.indexOf(input) + 1;
    for (const entry of entries) {
      if ('error' in entry) continue;
      const owner = this.#owners.update(digestOf(entry).readBigUInt64BE(), (first) => first || position);
      if (owner !== position) return { line: entry.line, other: this.#inputs[owner - 1]! };
    }
    return null;
  }
}

const digestOf = ({ cells, text }: Readable): Buffer => hash('sha256', sortedJson(cells ?? readJson(text)), 'buffer');

/** Writes the members of each object in the order of their names. */
function sortedJson(value: JsonValue): string {
  if (Array.isArray(value)) return `[${value.map(sortedJson).join()}]`;
  if (!(value instanceof JsonObject)) return writeJson(value);
  const members = [...value.members].sort(([a], [b]) => (a < b ? -1 : 1));
  return `{${members.map(([name, member]) => `${JSON.stringify(name)}:${sortedJson(member)}`).join()}}`;
}

const SLOTS_MIN = 1024;
const LOAD_MAX = 0.75;

/**
 * Keeps a number above 0 for each hash, with linear probing, at 12 bytes a slot. A Map takes several times the memory,
 * and holds at most 2^24 entries.
 */
class HashTable {
  #keys = new BigUint64Array(SLOTS_MIN);
  /** A value of 0 marks a free slot. */
  #values = new Uint32Array(SLOTS_MIN);
  #size = 0;

  /** Stores and returns the key's next value. `next` gets 0 for a new key. */
  update(key: bigint, next: (value: number) => number): number {
    if (this.#size >= this.#keys.length * LOAD_MAX) this.#grow();
    const slot = this.#findSlot(key);
    const before = this.#values[slot]!;
    if (before === 0) this.#size++;
    const value = next(before);
    this.#keys[slot] = key;
    this.#values[slot] = value;
    return value;
  }

  #findSlot(key: bigint): number {
    const slots = this.#keys.length;
    let slot = Number(key % BigInt(slots));
    while (this.#values[slot] !== 0 && this.#keys[slot] !== key) slot = (slot + 1) % slots;
    return slot;
  }

  #grow(): void {
    const keys = this.#keys;
    const values = this.#values;
    this.#keys = new BigUint64Array(2 * keys.length);
    this.#values = new Uint32Array(2 * keys.length);
    for (const [at, key] of keys.entries()) {
      if (values[at] === 0) continue;
      const slot = this.#findSlot(key);
      this.#keys[slot] = key;
      this.#values[slot] = values[at]!;
    }
  }
}
