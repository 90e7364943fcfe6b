import { execFileSync } from 'node:child_process';

/** Returns the arguments of the `table rejects` command that a message suggests, as a shell reads them, or null. */
export function findRejectsCommand(message: string): string[] | null {
  const [, words] = /tidemark (table rejects \S+ print[^;\n]*)/.exec(message) ?? [];
  if (words === undefined) return null;
  const printed = execFileSync('sh', ['-c', `printf '%s\\n' ${words}`], { encoding: 'utf8' });
  return printed.trimEnd().split('\n');
}
