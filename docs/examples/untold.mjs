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
  if (write(before) === write(after)) continue;
  // No event causes this change, so `emit` gets only `data`.
  const record = projection.emit({ data: { key, before, after } });
  if (record !== null) console.log(write(record));
}

function readStates(name) {
  const lines = readFileSync(name, 'utf8').split('\n').filter(Boolean);
  return new Map(lines.map(parse).map(({ key, state }) => [key, state]));
}

// As in the worker, an integer beyond 2^53 is a bigint.
function parse(text) {
  const isLong = (value, source) => /^-?\d+$/.test(source) && !Number.isSafeInteger(value);
  return JSON.parse(text, (_, value, { source }) => (isLong(value, source) ? BigInt(source) : value));
}

function write(data) {
  return JSON.stringify(data, (_, value) => (typeof value === 'bigint' ? JSON.rawJSON(String(value)) : value));
}
