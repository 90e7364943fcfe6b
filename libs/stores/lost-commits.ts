import { existsSync } from 'node:fs';
import { asFault, highest, type Logger, LOST_COMMITS_FIX } from '@tidemark/kernel';
import type { OpStore } from '@tidemark/op-store';
import { noteLogEnd, type Views } from '@tidemark/views';
import { refuseForeignWal } from './foreign-wal.ts';

interface ComparedLog {
  readonly opStore: Pick<OpStore, 'head'>;
  /** The base of the log's newest timeline, or 0. */
  readonly base: bigint;
}

const PAGE_STREAMS = 1000;

/**
 * Notes in the embedded views which of their ops the log has lost (LIF-28). A relay calls this before its first append,
 * because queued events could reach the old head before a fold-worker looks. It never fails: a relay needs no views.
 */
export async function compareWithViews(file: string, opLog: ComparedLog, log: Logger): Promise<void> {
  if (!existsSync(file)) return;
  try {
    refuseForeignWal(file);
    const { connectSqliteViews } = await import('@tidemark/views/sqlite');
    const views = await connectSqliteViews({ file });
    await compareMarks(views, opLog, log).finally(() => views.close());
  } catch (thrown) {
    // The file may belong to another user. If it is damaged, the fold-worker reports that.
    log.info({ reason: asFault(thrown).message }, 'the log was not compared with the watermarks of the views');
  }
}

async function compareMarks(views: Views, { opStore, base }: ComparedLog, log: Logger): Promise<void> {
  let page = await views.marks(null, PAGE_STREAMS);
  for (; page.length > 0; page = await views.marks(page.at(-1)!.stream, PAGE_STREAMS)) {
    for (const { stream, mark } of page) {
      const { foldedThrough } = mark.watermark;
      const head = highest(await opStore.head(stream), base);
      if (head >= foldedThrough) continue;
      const fields = { stream, foldedThrough: String(foldedThrough), head: String(head) };
      log.warn(fields, `the log has lost its newest ops: ${LOST_COMMITS_FIX}`);
      await noteLogEnd(views, stream, mark, head);
      await views.flush?.();
    }
  }
}
