import { execFile } from 'node:child_process';
import path from 'node:path';
import { root } from './root.ts';

export interface Said {
  readonly code: number;
  readonly stdout: string;
  readonly stderr: string;
}

/** `npm run NAME -- ...` of a command for operators, as a person would run it. */
export const operatorCommand =
  (name: 'backup' | 'dlq' | 'fold' | 'tidemark', env: NodeJS.ProcessEnv = process.env) =>
  (...args: string[]) =>
    new Promise<Said>((resolve) =>
      execFile(
        process.execPath,
        [path.join(root, 'tools/launcher/script.mjs'), name, ...args],
        { env },
        (error, stdout, stderr) => resolve({ code: error === null ? 0 : Number(error.code), stdout, stderr }),
      ),
    );
