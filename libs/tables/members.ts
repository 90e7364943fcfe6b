import { z } from 'zod';
import { type RecordField, parseField } from '@tidemark/wire';

/**
 * The beginnings of JSONPath, jq paths and references. They would be taken for the name of a member that no record has.
 */
const OTHER_PATH = /^(?:\$[.[]|\.|#\/)/;

/** Names a member of a record. */
export const field = z.string().transform((text, context): RecordField => {
  if (OTHER_PATH.test(text))
    return refuse(context, 'is neither the name of a field nor a JSON pointer; write a nested field as "/order/id"');
  return parseField(text) ?? refuse(context, 'must be a field, or a JSON pointer to one');
});

/** Reports from a transform that the value is refused, and why. */
export function refuse(context: z.core.$RefinementCtx, message: string): never {
  context.addIssue({ code: 'custom', message });
  return z.NEVER;
}
