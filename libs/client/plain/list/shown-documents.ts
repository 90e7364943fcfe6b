import { compareUtf8 } from '@tidemark/kernel';
import { type Op, valueOf } from '../op.ts';
import type { Cache, Fields } from './cached-documents.ts';

/** An application gets only the copy, so a change in place, as by a bound form, never reaches the stored cache. */
type Entry = readonly [id: string, original: Fields, copy?: Fields];

/** Builds its Map at the first call, so that a loop of edits does not copy the list for snapshots that nobody reads. */
export type LazyDocuments = () => ReadonlyMap<string, Fields>;

/** The documents of a list's snapshots. An unchanged document stays the same object, and so does an unchanged Map. */
export class ShownDocuments {
  /** In the order of their ids, each with its copy. */
  #entries: readonly Entry[] = [];
  #documents = lazyMapOf([]);
  /** The cache and the ops that the entries were made from. One edit causes several snapshots with the same ones. */
  #cache: Cache | null = null;
  #opIds = '';

  /** Returns the documents of the cache, with the ops applied. */
  show(cache: Cache, ops: readonly Op[]): LazyDocuments {
    const opIds = ops.map(({ opId }) => `${opId},`).join('');
    if (cache === this.#cache && opIds === this.#opIds) return this.#documents;
    this.#cache = cache;
    this.#opIds = opIds;
    // Earlier releases stored them in any order.
    const originals: Entry[] = cache.documents.toSorted((a, b) => compareUtf8(a[0], b[0]));
    for (const op of ops) applyOp(originals, op);
    const before = this.#entries;
    let shift = 0;
    this.#entries = originals.map((entry, at) => {
      if (before[at + shift]?.[0] !== entry[0]) shift = findPlace(before, entry[0]) - at;
      return withCopy(entry, before[at + shift]);
    });
    const isSame =
      before.length === originals.length && this.#entries.every((entry, at) => entry[2] === before[at]![2]);
    if (!isSame) this.#documents = lazyMapOf(this.#entries);
    return this.#documents;
  }

  /** Returns the last documents with a new `set` or `delete` applied. */
  add(op: Op): LazyDocuments {
    this.#opIds += `${op.opId},`;
    const entries = this.#entries.slice();
    const at = applyOp(entries, op);
    if (op.opType === 'set') entries[at] = withCopy(entries[at]!);
    this.#entries = entries;
    this.#documents = lazyMapOf(entries);
    return this.#documents;
  }
}

function lazyMapOf(entries: readonly Entry[]): LazyDocuments {
  let documents: Map<string, Fields> | undefined;
  return () => {
    if (documents !== undefined) return documents;
    documents = new Map();
    for (const entry of entries) documents.set(entry[0], entry[2]!);
    return documents;
  };
}

/** Returns the index of the op's document. */
function applyOp(entries: Entry[], op: Op): number {
  const at = findPlace(entries, op.targetId);
  const old = entries[at]?.[0] === op.targetId ? entries[at][1] : undefined;
  if (op.opType === 'delete' && old) entries.splice(at, 1);
  if (op.opType === 'set') entries.splice(at, old ? 1 : 0, [op.targetId, { ...old, [op.field]: valueOf(op) }]);
  return at;
}

/** Returns the index of the first entry whose id is not below this one. */
function findPlace(entries: readonly Entry[], id: string): number {
  let low = 0;
  for (let high = entries.length; low < high;) {
    const middle = (low + high) >> 1;
    if (compareUtf8(entries[middle]![0], id) < 0) low = middle + 1;
    else high = middle;
  }
  return low;
}

/** Keeps the known copy if it is of the same document, and that has not changed. */
function withCopy([id, original]: Entry, known?: Entry): Entry {
  if (known?.[1] === original) return known;
  const isSame = known?.[0] === id && textOf(known[1]) === textOf(original);
  return [id, original, isSame ? known[2]! : (JSON.parse(JSON.stringify(original)) as Fields)];
}

/** The order of a document's fields does not count. */
const textOf = (fields: Fields): string => JSON.stringify(Object.entries(fields).sort(([a], [b]) => compareUtf8(a, b)));
