// A benchmark publishes by replacing its tables in one JSON file, from which `npm run docs` generates the pages.
// tools/tidy/src/reference/figures.ts has the layout of each table.
import { execFileSync } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { describeMachine } from './report.ts';

/** The pages round numbers, and show strings as they are. Undefined and NaN stand for what was not measured. */
export type Row = Readonly<Record<string, number | string | undefined>>;
export type Rows = Record<string, Row>;
export type Tables = Readonly<Record<string, { readonly note?: string; readonly rows: Rows }>>;
export type PublishMode = 'publish' | 'dry-run';

export const PUBLISH_OPTIONS = { publish: { type: 'boolean' }, 'dry-run': { type: 'boolean' } } as const;
export const PUBLISH_HELP = `  --publish         measures all that the manual shows of this benchmark, and updates the manual
  --dry-run         the same, but only prints the figures; it may be combined with --quick`;

const ROOT = path.resolve(import.meta.dirname, '../../../..');
const FIGURES_FILE = 'docs/operating/figures.json';

/** Returns null for an ordinary run. Ends the process if other arguments would change what is published. */
export function readPublishMode(benchmark: string, ...words: string[]): PublishMode | null {
  const args = process.argv.slice(2);
  const mode = (['dry-run', 'publish'] as const).find((name) => args.includes(`--${name}`));
  if (mode === undefined) return null;
  const allowed = [...words, '--publish', ...(mode === 'dry-run' ? ['--dry-run', '--quick'] : [])];
  if (args.every((arg) => allowed.includes(arg)) && words.every((word) => args.includes(word))) return mode;
  const command = ['npm run bench --', benchmark, ...words, `--${mode}`].join(' ');
  console.error(`Published figures come from one complete run, so nothing was measured. Run exactly: ${command}`);
  process.exit(2);
}

/** Call it only after the benchmark has verified its results. */
export function publish(mode: PublishMode, tables: Tables): void {
  const file = path.join(ROOT, FIGURES_FILE);
  const version = parseVersion(readFileSync(path.join(ROOT, 'package.json'), 'utf8'));
  const machine = describeMachine();
  const measured = Object.fromEntries(
    Object.entries(tables).map(([name, table]) => [name, { version, machine, ...table }]),
  );
  console.log(`\n${JSON.stringify(measured, roundNumber)}`);
  const text = replaceTables(readFileSync(file, 'utf8'), measured);
  if (mode === 'dry-run') return;
  writeFileSync(file, text);
  console.log(`\nUpdated:\n${FIGURES_FILE}`);
  execFileSync(process.execPath, [path.join(ROOT, 'tools/launcher/docs.mjs')], { stdio: 'inherit' });
}

/** Returns the new text of the file. Throws if it would lack a figure that it has now. */
export function replaceTables(text: string, measured: Tables): string {
  const before = JSON.parse(text) as Tables;
  const replaced = JSON.stringify({ ...before, ...measured }, roundNumber, 2);
  const kept = listFigures(JSON.parse(replaced) as Tables);
  const missing = listFigures(before).filter((name) => !kept.includes(name));
  if (missing.length === 0) return `${replaced}\n`;
  throw new Error(
    `Nothing was published, because these figures were not measured:\n  ${missing.join('\n  ')}\n` +
      `To stop publishing one, delete it from ${FIGURES_FILE}.`,
  );
}

function listFigures(tables: Tables): string[] {
  return Object.entries(tables).flatMap(([table, { rows }]) =>
    Object.entries(rows).flatMap(([name, row]) => Object.keys(row).map((field) => `${table}: ${name}: ${field}`)),
  );
}

/** Keeps more digits than the pages show, because they also calculate ratios. */
function roundNumber(_key: string, value: unknown): unknown {
  if (typeof value !== 'number') return value;
  return Number.isFinite(value) ? Number(value.toPrecision(4)) : undefined;
}

function parseVersion(manifest: string): string {
  return (JSON.parse(manifest) as { version: string }).version;
}
