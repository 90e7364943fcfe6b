// Helm and `jq -S` sort the keys of a table's file. That changes the text of a filter, but not its meaning.
import type { VoidRule } from '@tidemark/tables';
import { JsonObject, type JsonValue, readJson, writeJson } from '@tidemark/wire';

/** Returns the JSON text of a filter with sorted keys and without white space. Numbers keep their digits. */
export function normalizeWhere(where: string): string {
  return writeSorted(readJson(where));
}

/** Whether both entries have the same range of arrival and the same conditions, in any order. */
export function isSameVoid(a: VoidRule, b: VoidRule): boolean {
  if (a.arrivedFrom !== b.arrivedFrom || a.arrivedTo !== b.arrivedTo) return false;
  return normalizeWhere(a.where) === normalizeWhere(b.where);
}

/** Returns the entries of `before` that `after` lacks. */
export function findDroppedVoids(before: readonly VoidRule[] = [], after: readonly VoidRule[] = []): VoidRule[] {
  return before.filter((entry) => !after.some((other) => isSameVoid(entry, other)));
}

/** Whether both lists have the same entries, in any order. */
export function haveSameVoids(a: readonly VoidRule[] | undefined, b: readonly VoidRule[] | undefined): boolean {
  return findDroppedVoids(a, b).length === 0 && findDroppedVoids(b, a).length === 0;
}

function writeSorted(value: JsonValue): string {
  if (!(value instanceof JsonObject)) return writeJson(value);
  const members = Array.from(value.members, ([key, member]) => `${JSON.stringify(key)}:${writeSorted(member)}`);
  return `{${members.sort().join()}}`;
}
