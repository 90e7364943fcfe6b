import { z } from 'zod';
import { field, refuse } from './members.ts';
import { type IdField, SENDER_FORMATS, type SenderSettings, fieldList, isSigned } from './sender-rules.ts';

/** A name without a path, which is also a valid key of a Kubernetes Secret. */
export const SECRET_NAME = /^\w[\w.-]{0,252}$/;

const LIST = 'must be one field, or a list of 2 to 4 fields';

const fields = z
  .array(field, LIST)
  .min(2, LIST)
  .max(4, LIST)
  .refine((all) => new Set(all.map(({ path }) => JSON.stringify(path))).size === all.length, 'a field is given twice')
  .transform(fieldList);

/** The member `id_field`. A union would hide what is wrong with a field behind one message. */
export const idField = z.unknown().transform((written, context): IdField => {
  const parsed = (typeof written === 'string' ? field : fields).safeParse(written);
  for (const { path, message } of parsed.error?.issues ?? []) context.addIssue({ code: 'custom', path, message });
  return parsed.data ?? z.NEVER;
});

const HOURS = 'must be a whole number of hours from 1 to 24';

/** The member `sender`, without its keys. */
export const sender = z
  .strictObject({
    format: z.enum(SENDER_FORMATS, `must be one of ${SENDER_FORMATS.join(', ')}`),
    secret: z
      .string()
      .regex(SECRET_NAME, 'must be the name of a file in INGEST_SECRETS_DIR: letters, digits, _ . and -')
      .optional(),
    tolerance_hours: z.int(HOURS).min(1, HOURS).max(24, HOURS).optional(),
    keep_headers: z.boolean('must be true or false').optional(),
  })
  .transform(({ format, secret = null, tolerance_hours, keep_headers }, context): SenderSettings => {
    if (isSigned(format) && secret === null)
      return refuse(context, `the format ${format} needs "secret", the name of a file in INGEST_SECRETS_DIR`);
    if (!isSigned(format) && secret !== null)
      return refuse(context, `the format ${format} takes a token and checks no signature; remove "secret"`);
    if (tolerance_hours !== undefined && format !== 'linear')
      return refuse(context, 'only the format linear has "tolerance_hours"; remove it');
    if (keep_headers !== undefined && format !== 'shopify')
      return refuse(context, 'only the format shopify has "keep_headers"; remove it');
    return { format, secret, keys: [], toleranceHours: tolerance_hours, keepsHeaders: keep_headers };
  });

/** Reports an `id_field` that the header Idempotency-Key could not fill. */
export function checkSenderId(
  file: { readonly sender?: SenderSettings | undefined; readonly id_field?: IdField | undefined },
  context: z.core.$RefinementCtx,
): void {
  const id = file.id_field;
  if (file.sender?.format !== 'json' || id === undefined || 'fields' in id || id.path.length === 1) return;
  const message = 'must be a top-level field for the sender json, which puts the Idempotency-Key there';
  context.addIssue({ code: 'custom', path: ['id_field'], message });
}
