import { execFileSync } from 'node:child_process';
import { main } from './main.ts';

export interface Printed {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

/** Runs the command in this process, and collects what it prints. */
export async function printedBy(args: readonly string[]): Promise<Printed> {
  const printed = { stdout: '', stderr: '' };
  const spies = (['stdout', 'stderr'] as const).map((name) =>
    jest.spyOn(process[name], 'write').mockImplementation((text: unknown, ...rest: unknown[]) => {
      printed[name] += String(text);
      rest.forEach((done) => typeof done === 'function' && done());
      return true;
    }),
  );
  const code = await main(args).finally(() => spies.forEach((spy) => spy.mockRestore()));
  return { code, ...printed };
}

/** The arguments that a shell passes on if the first command in this text is pasted, to the end of its line. */
export function pastedArgs(text: string): string[] {
  const script = `tidemark() { printf '%s\\0' "$@"; }; ${/tidemark .*/.exec(text)?.[0]}`;
  return execFileSync('sh', ['-c', script], { encoding: 'utf8' }).split('\0').slice(0, -1);
}
