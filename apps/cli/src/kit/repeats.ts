import { JsonObject, readJson, writeJson } from '@tidemark/wire';
import { shellOption, shellWord } from '@tidemark/wire/shell';

/** Returns a warning if a repeated option that takes a list or JSON has lost a value. `key` is as in `by LIST`. */
export function describeRepeat(key: string, values: readonly string[]): string | null {
  const [name = '', kind = ''] = key.split(' ');
  const dropped = values.filter((value) => value !== values.at(-1));
  if (dropped.length === 0 || !['LIST', 'JSON', 'FIELD=CLAIM'].includes(kind)) return null;
  const all = kind === 'JSON' ? mergeObjects(values) : [...new Set(values.flatMap((list) => list.split(',')))].join();
  const fix =
    all === null ? 'give one JSON object that has each field once' : `to use all, give ${shellOption(name, all)}`;
  return `warning: only the last --${name} counts, which drops ${dropped.map(shellWord).join(' and ')}: ${fix}`;
}

/** Returns null unless the texts are objects with different fields. */
function mergeObjects(texts: readonly string[]): string | null {
  try {
    const objects = texts.map((text) => readJson(text));
    if (!objects.every((value) => value instanceof JsonObject)) return null;
    const entries = objects.flatMap(({ members }) => [...members]);
    const merged = new Map(entries);
    return merged.size === entries.length ? writeJson(new JsonObject(merged)) : null;
  } catch {
    return null;
  }
}
