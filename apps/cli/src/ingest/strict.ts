// `tidemark ingest --strict`. The files are checked before the import, because a wrong row that is stored keeps its id.
import { counted } from '@tidemark/kernel/counted';
import { Problem, withProgress } from '../kit/terminal.ts';
import { checkInputs, createUpload, type ImportJob } from './job.ts';
import { Report } from './report.ts';

/** Throws unless a dry run of all files has no failing record, and no warning about a line. */
export async function checkBeforeImport(job: ImportJob): Promise<void> {
  const report = new Report(job.call.json, 'check');
  const dryRun = await createUpload(job, report, { isDryRun: true });
  await withProgress(async (progress) => {
    const checked = await checkInputs(job, dryRun, progress);
    for (const [index, { input, reading }] of checked.entries())
      await dryRun.post(input, { ...reading, fromLine: index === 0 ? job.fromLine : 1 }, progress);
  });
  const { failed } = dryRun.counts;
  if (failed > 0 || report.warnings > 0) report.gaps?.report();
  if (failed > 0) throw new Problem(`--strict: ${counted(failed, 'record')} cannot be imported`);
  refuseWarnings(report);
  report.gaps?.report('these records are imported all the same: if they are wrong, replace them (docs/corrections.md)');
}

export function refuseWarnings({ warnings }: Report): void {
  if (warnings === 0) return;
  throw new Problem(
    `--strict: the files have ${counted(warnings, 'warning')}: correct them, or leave out --strict if they are right`,
  );
}
