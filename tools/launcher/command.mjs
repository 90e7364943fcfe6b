// Has no static imports and no recent syntax, so that any Node gets as far as the message.

/**
 * Runs the command of apps/cli.
 * @param {boolean} isScript whether an npm script runs it, and not `tidemark` itself
 */
export function launch(isScript) {
  if (parseInt(process.versions.node, 10) >= 20) return import('./host.mjs').then(({ run }) => run(isScript));
  console.error(`Tidemark needs Node 20 or newer, but this is ${process.versions.node}: install Node 24`);
  process.exit(1);
}
