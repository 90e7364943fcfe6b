// Has no imports and no recent syntax, so that any Node gets as far as the message.

/** The oldest Node that Tidemark runs on. Earlier releases of 26 can take a truncated zstd body for whole. */
export const NODE_MIN = [26, 10];

/** Ends the process if its Node is too old. */
export function requireNode() {
  const [major, minor] = process.versions.node.split('.').map(Number);
  if (major > NODE_MIN[0] || (major === NODE_MIN[0] && minor >= NODE_MIN[1])) return;
  console.error(`Tidemark needs Node ${NODE_MIN.join('.')} or newer, but this is ${process.versions.node}`);
  process.exit(1);
}
