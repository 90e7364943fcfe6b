import type { Logger } from '@tidemark/kernel';
import { findErasedRecords } from '../emit/erased-records.ts';
import { type StoredRecordsOptions, findLoss, repairLosses } from '../emit/stored-records.ts';
import type { MarkSaver } from './mark-saver.ts';
import type { Rebuilds } from './rebuilds.ts';

export interface LostRecordsOptions extends StoredRecordsOptions {
  readonly saver: MarkSaver;
  readonly log: Pick<Logger, 'info' | 'warn'>;
  readonly rebuilds: Rebuilds;
}

const LOSSES = {
  restore: { find: findLoss, cause: 'restore', what: 'that the restored log lacks' },
  // The note `restore` would make readers and moves suspect lost events.
  erasure: { find: findErasedRecords, cause: 'late', what: 'that an erasure has taken without their events' },
} as const;

/**
 * Starts a build that emits the lost records of the shown epoch again (PRJ-5), and returns whether there were any. A
 * running build is replaced too, because it may have passed their events. After a restore, call it before any epoch of
 * the stream passes the jump.
 */
export async function rebuildForLostRecords(
  options: LostRecordsOptions,
  stream: string,
  loss: keyof typeof LOSSES,
): Promise<boolean> {
  const { views, rebuilds, saver, log } = options;
  const { find, cause, what } = LOSSES[loss];
  const shown = await views.mark(stream);
  if (shown === null) return false;
  return repairLosses(options, stream, shown, find, async (firstCause) => {
    const build = await views.build(stream);
    if (build !== null) await rebuilds.replace(stream, build, saver, cause);
    const isRebuilt = await rebuilds.replace(stream, shown, saver, cause);
    if (!isRebuilt) await saver.noteLostRecords(stream, shown.epoch, firstCause);
    const fields = { stream, epoch: shown.epoch, firstCause: String(firstCause) };
    log.warn(fields, `the view has emitted records ${what}${describeOutcome(isRebuilt)}`);
  });
}

export const describeOutcome = (isRebuilt: boolean): string =>
  isRebuilt ? ': it is rebuilt' : ', and cannot be rebuilt: ops were removed from the log';
