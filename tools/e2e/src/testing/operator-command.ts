import { execFile } from 'node:child_process';
import path from 'node:path';
import { root } from './root.ts';

export interface Said {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

const entryOf = (name: string): string[] =>
  name === 'tidemark'
    ? [path.join(root, 'tools/launcher/tidemark.mjs')]
    : [path.join(root, 'tools/launcher/script.mjs'), name];

/** `npm run NAME -- ...` of a command for operators, as a person would run it. */
export const operatorCommand =
  (name: 'backup' | 'dlq' | 'fold' | 'tidemark', env: NodeJS.ProcessEnv = process.env) =>
  (...args: string[]) =>
    new Promise<Said>((resolve) =>
      execFile(process.execPath, [...entryOf(name), ...args], { env }, (error, stdout, stderr) =>
        resolve({ code: error === null ? 0 : Number(error.code), stdout, stderr }),
      ),
    );
