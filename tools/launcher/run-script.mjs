import path from 'node:path';
import { installWhatIsMissing } from './install.mjs';
import { requireNode } from './node-version.mjs';
import { isCheckout } from './paths.mjs';
import { Problem, complain } from './terminal.mjs';

/**
 * Installs what is missing, runs `main`, and ends the process.
 * @param {(args: string[]) => Promise<number>} main resolves to the exit code
 */
export async function runScript(main) {
  requireNode();
  try {
    if (isCheckout) await installWhatIsMissing();
    process.exitCode = await main(process.argv.slice(2));
  } catch (error) {
    complain(error instanceof Problem ? error.message : String(error?.stack ?? error));
    process.exit(1);
  }
  process.exit();
}

/** These flags give the tools of a test run fewer garbage collections, without threads that compete for busy cores. */
export const GC_FLAGS = ['--min-semi-space-size=64', '--max-semi-space-size=64', '--single-threaded-gc'];

/** Has this Node first on PATH, so that a tool and its child processes use it. */
export const toolEnvironment = () => ({
  ...process.env,
  NX_DAEMON: 'false',
  PATH: `${path.dirname(process.execPath)}${path.delimiter}${process.env.PATH}`,
});
