import { hash } from 'node:crypto';
import type { RetentionScan } from '@tidemark/op-store';
import type { RetentionRule } from './rules.ts';

/** How often all streams of a store with a due list are visited, unless the scan has to rest longer. */
export const SCAN_MS = 86_400_000;
/** The rest after a scan, for each full thousand of streams. It bounds the average reads at any number of them. */
const REST_MS = 250_000;

/**
 * Returns the scan to continue or begin, or null if none is due. A relay that has just started does not wait for the
 * next day, because its predecessor may have died before it listed the streams that it wrote.
 */
export function dueScan(
  last: RetentionScan | undefined,
  rules: readonly RetentionRule[],
  nowMs: number,
  isNewRelay: boolean,
): RetentionScan | null {
  const digest = hash('sha256', JSON.stringify(rules), 'base64url');
  if (last?.rules === digest) {
    if (last.endedAtMs === null) return last;
    // A time that a wrong clock has stored must not put off all further scans.
    if (Math.abs(nowMs - last.endedAtMs) < REST_MS * Math.floor(last.streams / 1000)) return null;
    if (!isNewRelay && Math.abs(nowMs - last.beganAtMs) < SCAN_MS) return null;
  }
  return { rules: digest, beganAtMs: nowMs, endedAtMs: null, after: null, streams: 0 };
}
