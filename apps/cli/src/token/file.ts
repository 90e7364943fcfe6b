import {
  closeSync,
  existsSync,
  fchmodSync,
  fchownSync,
  fstatSync,
  fsyncSync,
  openSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileText } from '@tidemark/kernel';
import { readTokens } from '@tidemark/service-kit/tokens-file';
import { EXIT, messageOf, Problem, rawJSON } from '../kit/terminal.ts';

/** A token as it is written in the file. */
export interface TokenFileEntry {
  readonly name: string;
  readonly hash: string;
  readonly expires?: string;
  readonly grants: readonly {
    readonly actions: readonly string[];
    readonly tenants?: string | readonly string[];
    readonly streams?: string | readonly string[];
  }[];
  readonly roles?: readonly string[];
}

interface Content {
  readonly tokens?: readonly TokenFileEntry[];
}

const LOCK_MS_MAX = 5000;
const LOCK_AGAIN_MS = 20;

export function readEntries(file: string): readonly TokenFileEntry[] {
  try {
    return contentOf(file).tokens ?? [];
  } catch (error) {
    throw problemOf(error, file);
  }
}

/**
 * Replaces the tokens of the file, and resolves to those that it had. The new content is written to `FILE.lock`, which
 * only one command can create, and then renamed. So no service reads half a file, and no command undoes the change of
 * another. A link stays a link.
 */
export async function changeTokens(
  file: string,
  change: (entries: readonly TokenFileEntry[]) => readonly TokenFileEntry[],
  { creates = false } = {},
): Promise<readonly TokenFileEntry[]> {
  try {
    const target = existsSync(file) ? realpathSync(file) : file;
    const lock = `${target}.lock`;
    const descriptor = await created(lock);
    try {
      const isNew = creates && !existsSync(target);
      const content = isNew ? {} : contentOf(target);
      const text = `${JSON.stringify({ ...content, tokens: change(content.tokens ?? []) }, null, 2)}\n`;
      readTokens(text);
      if (!isNew) copyAccess(target, descriptor);
      writeFileSync(descriptor, text);
      fsyncSync(descriptor);
      renameSync(lock, target);
      return content.tokens ?? [];
    } catch (error) {
      rmSync(lock);
      throw error;
    } finally {
      closeSync(descriptor);
    }
  } catch (error) {
    throw problemOf(error, `${file} was not changed`);
  }
}

async function created(lock: string): Promise<number> {
  for (const endsAtMs = performance.now() + LOCK_MS_MAX; performance.now() < endsAtMs; await sleep(LOCK_AGAIN_MS))
    try {
      return openSync(lock, 'wx');
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
    }
  throw new Error(`another command is changing it; if none is running, delete ${lock}`);
}

/** Throws for a file that the services would refuse. Numbers keep their digits. */
function contentOf(file: string): Content {
  const text = fileText(readFileSync(file));
  readTokens(text);
  const exact = (_: string, value: unknown, read?: { readonly source: string }) =>
    typeof value === 'number' ? rawJSON(read!.source) : value;
  return JSON.parse(text, exact) as Content;
}

/** A service that could no longer read the file would go on accepting a revoked token. */
function copyAccess(from: string, descriptor: number): void {
  const [{ uid, gid, mode }, own] = [statSync(from), fstatSync(descriptor)];
  try {
    if (uid !== own.uid || gid !== own.gid) fchownSync(descriptor, uid, gid);
  } catch {
    throw new Error('its owner and group cannot be kept: run the command as its owner');
  }
  fchmodSync(descriptor, mode);
}

function problemOf(error: unknown, what: string): Problem {
  if (error instanceof Problem) return error;
  const isMissing = (error as NodeJS.ErrnoException).code === 'ENOENT';
  return new Problem(`${what}: ${messageOf(error)}`, isMissing ? EXIT.notFound : EXIT.failed);
}
