// Prints what `emit` returns for each state that an edit changes, for "Preview an edit" in docs/projections.md.
// Usage: node untold.mjs MODULE KIND OLD NEW
import { readFileSync } from 'node:fs';
import { pathToFileURL } from 'node:url';

const [file, kind, oldFile, newFile] = process.argv.slice(2);
const { projections } = (await import(pathToFileURL(file).href)).default;
const projection = projections.find((candidate) => candidate.kind === kind);
const [oldStates, newStates] = [readStates(oldFile), readStates(newFile)];

for (const key of new Set([...oldStates.keys(), ...newStates.keys()])) {
  const [before, after] = [oldStates.get(key) ?? null, newStates.get(key) ?? null];
  if (JSON.stringify(before) === JSON.stringify(after)) continue;
  // No event causes this change, so `emit` gets only `data`.
  const record = projection.emit({ data: { key, before, after } });
  if (record !== null) console.log(JSON.stringify(record));
}

function readStates(name) {
  const lines = readFileSync(name, 'utf8').split('\n').filter(Boolean);
  return new Map(lines.map((line) => JSON.parse(line)).map(({ key, state }) => [key, state]));
}
