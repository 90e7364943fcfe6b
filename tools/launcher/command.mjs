import { requireNode } from './node-version.mjs';

/**
 * Runs the command of apps/cli. An old Node must get to its message before it parses more.
 * @param {boolean} isScript whether an npm script runs it, and not `tidemark` itself
 */
export function launch(isScript) {
  requireNode();
  return import('./host.mjs').then(({ run }) => run(isScript));
}
