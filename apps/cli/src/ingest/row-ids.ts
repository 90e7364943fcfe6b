import { hash } from 'node:crypto';
import { JsonObject, type JsonValue, readJson, writeJson } from '@tidemark/wire';
import type { InputEntry } from '../input/input.ts';

/**
 * The name of a field that an import computes for each record that lacks it. A table chooses these ids by having it as
 * its `id_field`, so its file needs no member of its own for that.
 */
export const WHOLE_ROW = 'whole-row';

export const JOIN_PARTS = 'equal rows in two files count once, so join the parts of one export before you import them';

/**
 * Gives the rows of one file ids such as `9f86d081884c7d659a2feaa0c55ad015-2`: a hash of the row as it is written, and
 * its occurrence among equal rows. The ids must never change, because they are stored.
 */
export class RowIds {
  readonly #occurrences = new Occurrences();

  /** Must see every row of the file, in order, and before anything rewrites it. */
  add(entry: InputEntry): InputEntry {
    if ('error' in entry) return entry;
    const digest = hash('sha256', sortedJson(entry.cells ?? readJson(entry.text)), 'buffer');
    const rowId = `${digest.toString('hex', 0, 16)}-${this.#occurrences.count(digest.readBigUInt64BE())}`;
    return { line: entry.line, text: entry.text, rowId };
  }
}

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
 * Counts hashes in a table with linear probing, at 12 bytes a slot. A Map takes several times the memory, and holds at
 * most 2^24 entries.
 */
class Occurrences {
  #keys = new BigUint64Array(SLOTS_MIN);
  /** A count of 0 marks a free slot. */
  #counts = new Uint32Array(SLOTS_MIN);
  #size = 0;

  /** Returns how often the key has occurred, including this time. */
  count(key: bigint): number {
    if (this.#size >= this.#keys.length * LOAD_MAX) this.#grow();
    const slot = this.#findSlot(key);
    const count = this.#counts[slot]! + 1;
    if (count === 1) this.#size++;
    this.#keys[slot] = key;
    this.#counts[slot] = count;
    return count;
  }

  #findSlot(key: bigint): number {
    const slots = this.#keys.length;
    let slot = Number(key % BigInt(slots));
    while (this.#counts[slot] !== 0 && this.#keys[slot] !== key) slot = (slot + 1) % slots;
    return slot;
  }

  #grow(): void {
    const keys = this.#keys;
    const counts = this.#counts;
    this.#keys = new BigUint64Array(2 * keys.length);
    this.#counts = new Uint32Array(2 * keys.length);
    for (const [at, key] of keys.entries()) {
      if (counts[at] === 0) continue;
      const slot = this.#findSlot(key);
      this.#keys[slot] = key;
      this.#counts[slot] = counts[at]!;
    }
  }
}
