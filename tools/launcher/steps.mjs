// Calls a command of tools/release.
import { stopSignal } from './hands.mjs';
import { toolEnvironment } from './run-script.mjs';
import { root } from './paths.mjs';
import { Problem, say } from './terminal.mjs';

/**
 * @param {'release' | 'test:release' | 'test:long'} script
 * @param {string[]} args
 * @returns {Promise<number>} the exit code
 */
export async function runSteps(script, args) {
  const { releaseCommand, testCommand } = await import('../release/src/commands.ts');
  const { checkMachine } = await import('../release/src/prerequisites.ts');
  const terminal = { root, env: toolEnvironment(), stop: stopSignal(), say, checkMachine };
  try {
    return await (script === 'release' ? releaseCommand(args, terminal) : testCommand(script, args, terminal));
  } catch (error) {
    const isRefusal = error.name === 'Error' || error.code?.startsWith('ERR_PARSE_ARGS');
    throw isRefusal ? new Problem(error.message) : error;
  }
}
