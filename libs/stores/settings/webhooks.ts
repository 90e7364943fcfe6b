/** The format of the webhooks file, which the relay reads and the command writes. */
import path from 'node:path';
import { asFault, Fault, fileText, problemsOf } from '@tidemark/kernel';
import { parseWhere } from '@tidemark/views';
import {
  CONSUMER_NAME,
  CONSUMER_NAME_RULE,
  type RecordField,
  I64_MAX,
  JsonNumber,
  JsonObject,
  type JsonValue,
  memberField,
  parseField,
  parseInt64,
  parseStreamName,
  readJson,
  writeJson,
} from '@tidemark/wire';
import { HEADER_FIELDS, SIGNED_FORMATS } from '@tidemark/wire/vendors';
import { z } from 'zod';

export const WEBHOOKS_MAX = 10_000;
const BATCH_OPS_MAX = 1000n;
const BATCH_BYTES_MAX = 1024 * 1024;
/**
 * The memory for one batch of every webhook together. Shares are fixed, so that a receiver that hangs takes nothing
 * from the others.
 */
const ALL_BATCHES_BYTES = 64 * 1024 * 1024;

const text = (form: RegExp, error: string) => z.string({ error }).regex(form, { error });

const integer = (min: bigint, max: bigint, error = `must be a whole number from ${min} to ${max}`) =>
  z.bigint({ error }).min(min, { error }).max(max, { error });

const FROM = 'must be "head" for new ops only, 0 for all, or the seq after which to begin';
const URL_FORM = 'must be an http or https URL without user and password';
const NO_SECRET = 'must be the path of a file, not the secret itself';

/** Rejects a secret that is given in place of a path, because a missing path would be logged. */
const isNoSecret = (given: string): boolean => !/^whsec_[A-Za-z0-9+/]{24,}={0,2}$/.test(given);

const FIELD = 'must be the name of a field, a JSON pointer such as "/body", or "" for the whole record';
const HEADERS = 'must map header names that begin with X- to fields, such as {"X-GitHub-Event":"event"}';
const EXCEPT = 'must list filters with conditions, such as [{"type":"charge.updated"}]';

const WHOLE_RECORD: RecordField = { text: '', path: [] };

const fieldSchema = z
  .string({ error: FIELD })
  .refine((given) => given === '' || parseField(given) !== null, FIELD)
  .transform((given) => parseField(given) ?? WHOLE_RECORD);

const whereSchema = z.string().transform((given, context) => {
  try {
    return parseWhere(given);
  } catch (thrown) {
    context.addIssue(asFault(thrown).message.replace(/^where: /, ''));
    return z.NEVER;
  }
});

const entrySchema = z.strictObject(
  {
    name: text(CONSUMER_NAME, CONSUMER_NAME_RULE),
    stream: text(/^[^*]+$/, 'must be the id of one stream; there are no patterns'),
    url: z.string({ error: URL_FORM }).refine(isWebhookUrl, { error: URL_FORM }),
    secret_file: text(/./, 'must be the path of the file with the signing secret').refine(isNoSecret, NO_SECRET),
    from: z.union([z.literal('head'), integer(0n, I64_MAX, FROM)], { error: FROM }).default('head'),
    added: z.iso.datetime({ offset: true, error: 'must be a time such as 2026-03-01T14:00:00Z' }).optional(),
    batch: integer(1n, BATCH_OPS_MAX).optional(),
    as: z.enum(SIGNED_FORMATS, `must be one of ${SIGNED_FORMATS.join(', ')}`).optional(),
    api_version: text(/^(\d{4}-\d\d|unstable)$/, "must be a version of Shopify's API, such as 2026-10").optional(),
    payload: fieldSchema.optional(),
    headers: z.record(z.string().regex(/^x-[\w-]+$/i), fieldSchema, { error: HEADERS }).optional(),
    where: whereSchema.optional(),
    except: z
      .array(
        whereSchema.refine((where) => where.length > 0, EXCEPT),
        { error: EXCEPT },
      )
      .optional(),
    ordered: z.boolean({ error: 'must be true or false' }).default(true),
    park_on: z.array(integer(400n, 599n), { error: 'must be a list of HTTP statuses, such as [422]' }).default([]),
  },
  { error: 'must be an object' },
);

const fileSchema = z.strictObject(
  {
    webhooks: z
      .array(entrySchema, { error: 'must be a list' })
      .max(WEBHOOKS_MAX, { error: `may have at most ${WEBHOOKS_MAX} entries` }),
  },
  { error: 'must be an object with the list "webhooks"' },
);

function isWebhookUrl(given: string): boolean {
  const url = URL.parse(given);
  return url !== null && /^https?:$/.test(url.protocol) && url.username === '' && url.password === '';
}

/** Returns the webhooks, or `problems`. Throws for invalid JSON and for members that contradict each other. */
export function parseWebhooks(bytes: Uint8Array, folder: string) {
  const parsed = fileSchema.safeParse(plain(readJson(fileText(bytes))));
  if (!parsed.success) return { problems: problemsOf(parsed.error) };
  const entries = parsed.data.webhooks;
  const bytesMax = Math.min(BATCH_BYTES_MAX, Math.floor(ALL_BATCHES_BYTES / entries.length));
  const names = new Set<string>();
  return entries.map((entry, at) => {
    const { name, stream, url, secret_file, from, batch, park_on, as: format, headers = {}, where, except } = entry;
    const refusal = (what: string): Fault => new Fault('misconfigured', `webhooks[${at}].${what}`);
    if (names.has(`${name}/${stream}`)) throw refusal('name: an earlier webhook of this stream has this name');
    const conflict = findConflict(entry);
    if (conflict !== null) throw refusal(conflict);
    const vendorBody = format && (format in HEADER_FIELDS ? memberField('body') : WHOLE_RECORD);
    const field = vendorBody ?? entry.payload;
    const payload = field && { field, headers, vendor: format && { format, apiVersion: entry.api_version } };
    names.add(`${name}/${stream}`);
    const limits = { ops: payload ? 1 : Number(batch ?? 100n), bytes: bytesMax };
    const secretFile = path.resolve(folder, secret_file);
    const parkOn = park_on.map(Number);
    const start = { from, addedMs: entry.added === undefined ? undefined : Date.parse(entry.added) };
    const isUnordered = !entry.ordered;
    return { name, stream, url, secretFile, ...start, limits, parkOn, payload, where, except, isUnordered };
  });
}

function findConflict(entry: z.output<typeof entrySchema>): string | null {
  const { stream, as: format, api_version, payload, batch = 1n, headers } = entry;
  if (format && parseStreamName(stream) === null) return 'stream: must be TENANT.TABLE, because "as" forwards a table';
  if (format && payload) return 'payload: remove it, because "as" sends the body that the vendor sent';
  if (api_version && format !== 'shopify') return 'api_version: remove it, because only "as": "shopify" sends one';
  if ((format || payload) && batch > 1n)
    return `batch: remove it, because "${format ? 'as' : 'payload'}" sends one event per request`;
  if (headers && !format && !payload) return 'headers: needs "payload", because a batch has several events';
  if (!entry.ordered && !format && !payload) return 'ordered: false needs "as" or "payload", which send single events';
  return null;
}

/** Converts JSON to plain values for the schema, with integers as bigints and a filter as its text. */
function plain(value: JsonValue): unknown {
  if (value instanceof JsonNumber) return parseInt64(value.text) ?? NaN;
  if (Array.isArray(value)) return value.map(plain);
  if (!(value instanceof JsonObject)) return value;
  const [twice] = value.repeated;
  if (twice !== undefined) throw new Fault('misconfigured', `the field ${JSON.stringify(twice)} is given twice`);
  const members = Object.fromEntries([...value.members].map(([name, member]) => [name, plain(member)]));
  const where = value.members.get('where');
  const except = value.members.get('except');
  if (where !== undefined) members.where = writeJson(where);
  if (Array.isArray(except)) members.except = except.map((filter) => writeJson(filter));
  return members;
}
