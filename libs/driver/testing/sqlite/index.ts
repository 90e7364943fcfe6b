import { readFileSync } from 'node:fs';

/** Transactions in the write-ahead log of the file: frames whose header names the size of the file after the commit. */
export function committedTransactions(file: string): number {
  const log = readFileSync(`${file}-wal`);
  const frameBytes = 24 + log.readUInt32BE(8);
  let commits = 0;
  for (let at = 32; at + frameBytes <= log.length; at += frameBytes) {
    const ofThisLog = log.readUInt32BE(at + 8) === log.readUInt32BE(16);
    if (ofThisLog && log.readUInt32BE(at + 4) !== 0) commits++;
  }
  return commits;
}
