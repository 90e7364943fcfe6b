import { z } from 'zod';
import type { RecordField } from '@tidemark/wire';
import { usageFieldsOf } from './fields-read.ts';
import type { TotalRule } from './fold-rules.ts';
import { field } from './members.ts';
import { rulesWithoutRollups } from './rollup-rules.ts';

const IGNORED_MAX = 16;

/** The members of a table's file that decide which records become rejects. */
export const rejectMembers = {
  keep_rejects: z.boolean('must be true or false').default(true),
  ignore_in_repeats: z
    .array(field, 'must be a list of fields, such as ["sent_at"]')
    .max(IGNORED_MAX, `can have at most ${IGNORED_MAX} fields`)
    .default([]),
};

/**
 * Reports each ignored field that is, or contains, an amount, a group or a condition of a total. Records that differ
 * in it are other usage, and would be dropped as repeats.
 */
export function checkIgnoredFields(
  ignored: readonly RecordField[],
  totals: readonly TotalRule[],
  context: z.core.$RefinementCtx,
): void {
  if (ignored.length === 0) return;
  for (const total of rulesWithoutRollups(totals)) {
    const { name } = total;
    for (const used of usageFieldsOf([total])) {
      if (!ignored.some(({ path }) => path.every((step, at) => step === used.path[at]))) continue;
      const message = `the total ${name} reads ${JSON.stringify(used.text)}, so a record that differs in it is no repeat`;
      context.addIssue({ code: 'custom', path: ['ignore_in_repeats'], message });
    }
  }
}
