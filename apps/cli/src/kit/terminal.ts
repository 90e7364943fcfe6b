import { Console } from 'node:console';
import { createInterface } from 'node:readline';
import { BillingError, FailedWait } from '@tidemark/billing/error';
import { hideTokens } from './tokens.ts';

export { shortened } from '@tidemark/kernel/shortened';

export const EXIT = { ok: 0, failed: 1, usage: 2, unavailable: 3, denied: 4, notFound: 5 } as const;

/** An error that is printed without a stack trace, and ends the command. */
export class Problem extends Error {
  readonly lines: readonly string[];
  readonly exitCode: number;

  constructor(lines: string | readonly string[], exitCode: number = EXIT.failed) {
    super([lines].flat().join('; '));
    this.lines = [lines].flat();
    this.exitCode = exitCode;
  }
}

/** Returns null for an error that is not meant for the user. */
export function asProblem(error: unknown): Problem | null {
  if (error instanceof Problem) return error;
  if (error instanceof BillingError) return new Problem(error.lines, EXIT[error.kind]);
  const cause = error instanceof FailedWait ? asProblem(error.cause) : null;
  return cause && new Problem([...cause.lines, 'events may be missing, so nothing was printed'], cause.exitCode);
}

/** Returns a handler that rethrows the same problem with more lines. */
export const adding =
  (...lines: string[]) =>
  (error: unknown): never => {
    const problem = asProblem(error);
    throw problem === null ? error : new Problem([...problem.lines, ...lines], problem.exitCode);
  };

export const usage = (line: string): Problem => new Problem(line, EXIT.usage);

export const messageOf = (error: unknown): string => (error as Partial<Error> | null)?.message ?? String(error);

let isRead = true;
// If the reader has closed our output (| head), work that changes something, and a clean stop, go on without it.
for (const stream of [process.stdout, process.stderr])
  stream.on('error', ({ code, message }: NodeJS.ErrnoException) => {
    if (stream === process.stderr) return;
    isRead = false;
    if (code === 'EPIPE' || stream.isTTY) return;
    complain(`cannot write the output: ${message}`);
    process.exit(EXIT.failed);
  });

/**
 * Escapes what would move the cursor, begin a line or reorder the text around it. One line of JSON keeps its meaning.
 */
export const printable = (text: string): string =>
  text.replace(
    /[\p{Cc}\u2028-\u202e\u2066-\u2069]/gu,
    (unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`,
  );

/** The terminal whose last line is a progress bar. */
let barOn: NodeJS.WriteStream | null = null;

function clearBar(): void {
  barOn?.write('\r\x1b[K');
  barOn = null;
}

function print(stream: NodeJS.WriteStream, lines: readonly string[]): void {
  clearBar();
  stream.write(lines.map((line) => `${printable(line)}\n`).join(''));
}

/** Results go to standard output, everything else to standard error. */
export const say = (line: string): void => print(process.stdout, [line]);
export const sayAll = (lines: readonly string[]): void => print(process.stdout, lines);
/** Messages quote arguments and end up in logs, so a token that was given as some other value is hidden. */
export const complain = (line: string): void => print(process.stderr, [hideTokens(line)]);

/** Prints lines of a file format. Control characters are escaped only on a terminal. */
export function sayRaw(lines: readonly string[], lineEnd: string): void {
  if (process.stdout.isTTY) return sayAll(lines);
  process.stdout.write(lines.map((line) => line + lineEnd).join(''));
}

export const { rawJSON } = JSON as unknown as { rawJSON(text: string): unknown };

/** A bigint becomes a number with all its digits. */
export function sayJson(value: object, indent = 0): void {
  const exact = (_: string, member: unknown) => (typeof member === 'bigint' ? rawJSON(String(member)) : member);
  sayAll(JSON.stringify(value, exact, indent).split('\n'));
}

const COLUMN_CHARS_MAX = 48;

type Rows = readonly (readonly (string | number | bigint)[])[];

export const sayTable = (rows: Rows): void => sayAll(tableLines(rows));

/** Aligns the columns. A very long cell shifts its own row only. */
export function tableLines(rows: Rows): string[] {
  const texts = rows.map((row) => row.map((cell) => printable(String(cell))));
  const widths: number[] = [];
  for (const row of texts)
    for (const [at, { length }] of row.entries())
      if (length <= COLUMN_CHARS_MAX) widths[at] = Math.max(widths[at] ?? 0, length);
  const padded = texts.map((row) => row.map((cell, at) => cell.padEnd(widths[at] ?? 0)));
  return padded.map((row) => row.join('  ').trimEnd());
}

/** Waits until the output is written, so that a slow reader costs no memory. False if the reader is gone. */
export async function flush(): Promise<boolean> {
  const written = (stream: NodeJS.WriteStream) => new Promise((resolve) => stream.write('', resolve));
  const [error] = await Promise.all([written(process.stdout), written(process.stderr)]);
  return isRead && !error;
}

/** What a user's module logs during `work` must not get into the results. */
export async function withConsoleOnStderr<T>(work: () => Promise<T>): Promise<T> {
  const { console: original } = globalThis;
  globalThis.console = new Console(process.stderr);
  try {
    return await work();
  } finally {
    globalThis.console = original;
  }
}

/** `share` is the part that is done, from 0 to 1, if it is known. */
export type Progress = (text: string, share?: number) => void;

const BAR_CHARS = 20;

/** Shows the latest report of long work: redrawn in place on a terminal, otherwise as a line every five seconds. */
export async function withProgress<T>(
  work: (report: Progress) => Promise<T>,
  stream: NodeJS.WriteStream = process.stderr,
): Promise<T> {
  const startedMs = performance.now();
  let latest: string | null = null;
  const draw = () => {
    if (latest === null) return;
    const line = `${latest} (${Math.round((performance.now() - startedMs) / 1000)} s)`;
    if (!stream.isTTY) return print(stream, [line]);
    clearBar();
    stream.write(printable(line).slice(0, (stream.columns || 80) - 1));
    barOn = stream;
  };
  const timer = setInterval(draw, stream.isTTY ? 250 : 5000);
  try {
    return await work((text, share) => (latest = share === undefined ? text : `${bar(Math.min(1, share))} ${text}`));
  } finally {
    clearInterval(timer);
    clearBar();
  }
}

const bar = (share: number): string =>
  `[${'#'.repeat(Math.round(share * BAR_CHARS)).padEnd(BAR_CHARS, '.')}] ${Math.floor(share * 100)}%`;

/** Throws unless the user types the name. */
export async function confirmByTyping(name: string): Promise<void> {
  if (!process.stdin.isTTY) throw usage('there is no terminal to confirm on: add --yes');
  complain(`To continue, type ${name}`);
  const lines = createInterface({ input: process.stdin, terminal: false });
  const { value: answer = '' } = await lines[Symbol.asyncIterator]().next();
  lines.close();
  if (answer.trim() !== name.trim()) throw new Problem('not confirmed');
}
