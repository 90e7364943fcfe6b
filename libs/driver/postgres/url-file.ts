import { readFileSync } from 'node:fs';
import { asFault, fileText, secretText } from '@tidemark/kernel';
import { type PostgresAddress, parseAddress } from './address.ts';

/**
 * Follows the file that the URL was read from, so that a rotated user or password needs no restart. The returned
 * function reads the file, and returns the URL for a new connection.
 *
 * While the file cannot be used, the last good URL stays, with one warning. The same holds if the file leads elsewhere:
 * the stores of a process must not move to another database one connection at a time.
 */
export function followUrlFile(file: string, first: PostgresAddress, warn: (message: string) => void): () => string {
  let { url } = first;
  let lastProblem = '';
  return () => {
    try {
      const now = parseAddress(secretText(fileText(readFileSync(file))).trim());
      if (addressKey(now) !== addressKey(first))
        throw new Error('it names another server, database, schema or encryption, which needs a restart');
      [url, lastProblem] = [now.url, ''];
    } catch (thrown) {
      const { message: problem } = asFault(thrown);
      if (problem !== lastProblem) warn(`DATABASE_URL_FILE: ${file}: ${problem}; the previous URL stays in use`);
      lastProblem = problem;
    }
    return url;
  };
}

function addressKey({ where, searchPath, mode, rootCert, bindsChannel, beginsWithTls }: PostgresAddress): string {
  return JSON.stringify([where, searchPath, mode, rootCert, bindsChannel, beginsWithTls]);
}
