import { compareUtf8 } from '@tidemark/kernel';
import { type Op, valueOf } from '../op.ts';
import type { Cache, Fields } from './cached-documents.ts';

/** An application gets only the copy, so a change in place, as by a bound form, never reaches the stored cache. */
type Entry = readonly [id: string, copy: Fields, original: Fields];

/** The documents of a list's snapshots. An unchanged document stays the same object, and so does an unchanged Map. */
export class ShownDocuments {
  /** In the order of their ids. */
  #entries: Entry[] = [];
  #documents = new Map<string, Fields>();
  /** The cache and the ops that the entries were made from. One edit causes several snapshots with the same ones. */
  #cache: Cache | null = null;
  #opIds = '';

  /** Returns the documents of the cache, with the ops applied. */
  show(cache: Cache, ops: readonly Op[]): Map<string, Fields> {
    const opIds = ops.map(({ opId }) => `${opId},`).join('');
    if (cache === this.#cache && opIds === this.#opIds) return this.#documents;
    this.#cache = cache;
    this.#opIds = opIds;
    const originals = new Map(cache.documents);
    for (const op of ops) {
      if (op.opType === 'delete') originals.delete(op.targetId);
      if (op.opType === 'set') originals.set(op.targetId, withField(originals.get(op.targetId), op));
    }
    const before = this.#entries;
    const known = new Map(before.map((entry) => [entry[0], entry]));
    this.#entries = Array.from(originals, ([id, original]) => entryOf(id, original, known.get(id)));
    this.#entries.sort((a, b) => compareUtf8(a[0], b[0]));
    const isSame = before.length === originals.size && this.#entries.every((entry, at) => entry[1] === before[at]?.[1]);
    return isSame ? this.#documents : this.#buildMap();
  }

  /** Returns the last documents with a new `set` or `delete` applied. It costs little more than a copy of the Map. */
  add(op: Op): Map<string, Fields> {
    this.#opIds += `${op.opId},`;
    const at = this.#findPlace(op.targetId);
    const old = this.#entries[at]?.[0] === op.targetId ? this.#entries[at] : undefined;
    const edited = op.opType === 'set' ? [entryOf(op.targetId, withField(old?.[2], op))] : [];
    this.#entries.splice(at, old ? 1 : 0, ...edited);
    return this.#buildMap();
  }

  /** Returns the index of the first entry whose id is not below this one. */
  #findPlace(id: string): number {
    let low = 0;
    for (let high = this.#entries.length; low < high;) {
      const middle = (low + high) >> 1;
      if (compareUtf8(this.#entries[middle]![0], id) < 0) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  #buildMap(): Map<string, Fields> {
    this.#documents = new Map();
    for (const entry of this.#entries) this.#documents.set(entry[0], entry[1]);
    return this.#documents;
  }
}

const withField = (fields: Fields | undefined, op: Op): Fields => ({ ...fields, [op.field]: valueOf(op) });

/** Keeps the known copy if the document has not changed. */
function entryOf(id: string, original: Fields, known?: Entry): Entry {
  if (known?.[2] === original) return known;
  const isSame = known !== undefined && textOf(known[2]) === textOf(original);
  return [id, isSame ? known[1] : (JSON.parse(JSON.stringify(original)) as Fields), original];
}

/** The order of a document's fields does not count. */
const textOf = (fields: Fields): string => JSON.stringify(Object.entries(fields).sort(([a], [b]) => compareUtf8(a, b)));
