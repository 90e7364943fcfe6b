// What the commands of `tidemark token` do and print.
import { rmSync, writeFileSync } from 'node:fs';
import type { Call } from '../kit/command.ts';
import { complain, EXIT, messageOf, Problem, say, sayAll, sayJson, sayTable, usage } from '../kit/terminal.ts';
import { changeTokens, type TokenFileEntry, readEntries } from './file.ts';
import { make } from './make.ts';

const IN_EFFECT = 'services that read this file reload it within 3 seconds';

export async function print({ values, json }: Call): Promise<void> {
  const made = make(values);
  if (json) return sayJson(made);
  sayAll([`token, shown only once: ${made.token}`, '', 'add this entry to "tokens" in the file:']);
  sayJson(made.entry, 2);
}

export async function add(call: Call): Promise<void> {
  const file = fileOf(call);
  const { token, entry } = make(call.values);
  const { save } = call.values;
  if (save !== undefined) saveToken(save, token);
  const before = await changeTokens(file, (entries) => [...entries, entry], { creates: true }).catch((error) => {
    if (save !== undefined) rmSync(save);
    throw error;
  });
  if (call.json) return sayJson({ ...(save === undefined ? { token } : { saved: save }), entry, file });
  say(save === undefined ? `token, shown only once: ${token}` : `wrote ${save}`);
  say(`added to ${file} as ${idOf(entry)}; ${IN_EFFECT}`);
  // Scripts filter standard output for the token, which would hide this line.
  complain(`permissions: ${rightsOf(entry)}`);
  const namesakes = before.filter(({ name }) => name === entry.name);
  if (namesakes.length > 0) say(`still in the file with this name: ${namesakes.map(idOf).join(', ')}`);
}

/** Writes a new private file. It never overwrites a file, which may hold the only copy of a token that is in use. */
function saveToken(file: string, token: string): void {
  try {
    writeFileSync(file, `${token}\n`, { flag: 'wx', mode: 0o600 });
  } catch (error) {
    const exists = (error as NodeJS.ErrnoException).code === 'EEXIST';
    const reason = exists ? `${file} already exists, so name a new file` : messageOf(error);
    throw new Problem(`--save: ${reason}; no token was added`);
  }
}

export async function list(call: Call): Promise<void> {
  const file = fileOf(call);
  const entries = readEntries(file);
  if (call.json) return entries.forEach((entry) => sayJson({ id: idOf(entry), ...entry }));
  if (entries.length === 0) return say(`${file} has no tokens`);
  const rows = entries.map((entry) => [entry.name, idOf(entry), expiryOf(entry), rightsOf(entry)]);
  sayTable([['NAME', 'ID', 'EXPIRES', 'PERMISSIONS'], ...rows]);
}

export async function revoke(call: Call): Promise<void> {
  const [which] = call.args;
  if (which === undefined) throw usage('give the name or id of the token; tidemark token list shows them');
  const file = fileOf(call);
  const isMeant = (entry: TokenFileEntry) => [entry.name, idOf(entry), entry.hash].includes(which);
  const before = await changeTokens(file, (entries) => {
    if (entries.some(isMeant)) return entries.filter((entry) => !isMeant(entry));
    // The argument is not repeated, since it may be the token itself.
    const why = `${file} has no token with this name or id, so nothing was revoked; tidemark token list shows them`;
    throw new Problem(why, EXIT.notFound);
  });
  const revoked = before.filter(isMeant).map((entry) => ({ name: entry.name, id: idOf(entry) }));
  if (call.json) return sayJson({ revoked, file });
  sayAll([...revoked.map(({ name, id }) => `revoked ${name} (${id})`), `changed ${file}; ${IN_EFFECT}`]);
}

function fileOf({ values }: Call): string {
  const file = values.file ?? process.env.TIDEMARK_TOKENS_FILE;
  if (!file) throw usage('name the tokens file with --file or TIDEMARK_TOKENS_FILE');
  return file;
}

/** A token's id is the first digits of its hash. */
const idOf = ({ hash }: TokenFileEntry): string => hash.slice('sha256:'.length).slice(0, 12);

function expiryOf({ expires }: TokenFileEntry): string {
  if (expires === undefined) return 'never';
  return Date.parse(expires) <= Date.now() ? `${expires} (expired)` : expires;
}

function rightsOf({ grants, roles = [] }: TokenFileEntry): string {
  const named = (what: string, names?: string | readonly string[]) => (names ? ` ${what} ${String(names)}` : '');
  const texts = grants.map(
    ({ actions, tenants, streams }) => `${actions.join()} on${named('tenants', tenants)}${named('streams', streams)}`,
  );
  return [...texts, ...(roles.length > 0 ? [`roles ${roles.join()}`] : [])].join('; ');
}
