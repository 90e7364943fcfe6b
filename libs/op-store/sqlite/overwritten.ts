/**
 * A copy that is written over a log keeps that file's time of birth. So each start and each clean stop notes its time
 * in the log, and then in the name of an empty file beside it. Copying removes no files, so a later time in a name
 * proves a copy (LIF-12).
 */
import { readdirSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { type Handle, mapError } from '@tidemark/driver/sqlite';
import { highest } from '@tidemark/kernel';
import { baseOf, markAsCopy } from './lifetime.ts';
import { fittedTo } from './raised-format.ts';

/**
 * Marks the log as a copy if it has missed a start or a stop, and notes this one. At a start, call it before
 * `recogniseCopiedFile`.
 */
export function recogniseOverwrittenFile(handle: Handle, nowMs: number): void {
  const prefix = `${realpathSync(handle.name)}-start-`;
  let isCopy = false;
  const note = handle.transaction(() => {
    const earlier = readStarts(prefix);
    const lastUs = highest(0n, ...earlier);
    // A timeline that began later has dealt with the copy, as after a restore by an earlier release.
    const knownUs = highest(notedStart(handle), baseOf(fittedTo(handle)));
    isCopy = lastUs > knownUs && !isNew(handle);
    if (isCopy) markAsCopy(handle);
    const startUs = highest(BigInt(Math.floor(nowMs)) * 1000n, lastUs + 1n, knownUs + 1n);
    handle.exec('CREATE TABLE IF NOT EXISTS log_start (only_row integer PRIMARY KEY, start_us integer NOT NULL)');
    handle.prepare('INSERT OR REPLACE INTO log_start VALUES (1, ?)').run(startUs);
    return { startUs, earlier };
  });
  try {
    const { startUs, earlier } = note.immediate();
    writeFileSync(`${prefix}${startUs}`, '');
    for (const atUs of earlier) rmSync(`${prefix}${atUs}`, { force: true });
  } catch (thrown) {
    // A relay on a full disk still has to start, and serve reads.
    if (isCopy || mapError(thrown, handle.name).code !== 'disk_full') throw thrown;
  }
}

function readStarts(prefix: string): bigint[] {
  const start = path.basename(prefix);
  const times = readdirSync(path.dirname(prefix))
    .filter((name) => name.startsWith(start))
    .map((name) => name.slice(start.length));
  return times.filter((time) => /^[1-9]\d{0,17}$/.test(time)).map(BigInt);
}

function notedStart(handle: Handle): bigint {
  if (!hasTable(handle, 'log_start')) return 0n;
  return handle.prepare<[], bigint>('SELECT start_us FROM log_start').pluck().safeIntegers().get() ?? 0n;
}

/** True if no relay has used this file. The names beside it are then those of a log that was deleted. */
function isNew(handle: Handle): boolean {
  if (hasTable(handle, 'log_start') || hasTable(handle, 'log_file')) return false;
  return fittedTo(handle).prepare('SELECT 1 FROM stream_ops LIMIT 1').get() === undefined;
}

const hasTable = (handle: Handle, name: string): boolean =>
  handle.prepare('SELECT 1 FROM sqlite_schema WHERE name = ?').get(name) !== undefined;
