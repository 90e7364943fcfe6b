import path from 'node:path';

const root = path.resolve(import.meta.dirname, '../../../..');

/** Bundles the relay as it is deployed, and returns the entry. */
export async function buildRelay(): Promise<string> {
  const { bundle } = await import(path.join(root, 'tools/launcher/bundle.mjs'));
  await bundle('apps/relay');
  return path.join(root, 'dist/apps/relay/main.js');
}
