import { existsSync } from 'node:fs';
import path from 'node:path';
import { skipped } from './skipped.ts';

const REASON = 'it needs a git clone, and this copy of the sources has no .git';

/** For a test that needs git. In a source archive it skips the test and returns false, or throws where `CI` is set. */
export function inGitCheckout(title: string): boolean {
  if (existsSync(path.join(import.meta.dirname, '../../../.git'))) return true;
  if (process.env.CI) throw new Error(`CI is set, so this test may not be skipped: ${REASON}`);
  skipped(title, REASON);
  return false;
}
