/** RELAY_WEBHOOKS_FILE, and the secret files that it names. */
import type { KeyObject } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import path from 'node:path';
import { asFault, type Clock, Fault, fileText, isUtf16, LruMap, problemsOf } from '@tidemark/kernel';
import { BATCH_OPS_MAX, type Webhook } from '@tidemark/relay';
import { SettingsProblem } from '@tidemark/service-kit';
import { hasShortKey, keysIn } from '@tidemark/tables/secrets';
import {
  CONSUMER_NAME,
  CONSUMER_NAME_RULE,
  I64_MAX,
  JsonNumber,
  JsonObject,
  type JsonValue,
  parseInt64,
  readJson,
} from '@tidemark/wire';
import { z } from 'zod';

const WEBHOOKS_MAX = 10_000;
const BATCH_BYTES_MAX = 1024 * 1024;
/**
 * The memory for one batch of every webhook together. Shares are fixed, so that a receiver that hangs takes nothing
 * from the others.
 */
const ALL_BATCHES_BYTES = 64 * 1024 * 1024;
/** How long the keys of a secret file are used before it is read again. */
const KEYS_MS = 1000;
/** `openssl` breaks base64 after 64 characters, and `base64` after 76. Each part would pass as a secret of its own. */
const WRAPPED_SECRET = /^\s*whsec_(?:[\w+/]{64}|[\w+/]{76})\r?\n(?!whsec_)[\w+/]/m;

export class WebhooksFile {
  readonly #file: string;
  readonly #clock: Clock;
  readonly #keys = new LruMap<string, { readonly keys: Promise<readonly KeyObject[]>; readonly atMs: number }>(
    WEBHOOKS_MAX,
  );
  readonly #short = new Set<string>();
  #last: { readonly bytes: Buffer; readonly webhooks: readonly Webhook[] } | null = null;

  constructor(file: string, clock: Clock) {
    this.#file = file;
    this.#clock = clock;
  }

  /**
   * Returns the same list for as long as the file is unchanged. Rejects with a SettingsProblem that names each mistake.
   */
  async read(): Promise<readonly Webhook[]> {
    const problems: string[] = [];
    try {
      const bytes = await readFile(this.#file);
      if (this.#last?.bytes.equals(bytes)) return this.#last.webhooks;
      const webhooks = parseWebhooks(bytes, path.dirname(this.#file));
      for (const [at, { secretFile }] of webhooks.entries())
        await this.keysIn(secretFile).catch((thrown) => problems.push(`webhooks[${at}].${asFault(thrown).message}`));
      if (problems.length === 0) return (this.#last = { bytes, webhooks }).webhooks;
    } catch (thrown) {
      problems.push(...(thrown instanceof SettingsProblem ? thrown.problems : [asFault(thrown).message]));
    }
    throw new SettingsProblem(problems.slice(0, 10).map((what) => `RELAY_WEBHOOKS_FILE: ${this.#file}: ${what}`));
  }

  /** Reads the keys of a secret file. Throws `misconfigured`, with a message that never quotes the file. */
  keysIn(secretFile: string): Promise<readonly KeyObject[]> {
    const [known, nowMs] = [this.#keys.get(secretFile), this.#clock.monotonic()];
    if (known !== undefined && nowMs - known.atMs < KEYS_MS) return known.keys;
    const keys = readKeys(secretFile).then((read) => {
      if (hasShortKey(read)) this.#short.add(secretFile);
      else this.#short.delete(secretFile);
      return read;
    });
    this.#keys.set(secretFile, { keys, atMs: nowMs });
    return keys;
  }

  /** The secret files in use that have a short key. Reads them again, so that a fix is noticed without a delivery. */
  async withShortKeys(): Promise<string[]> {
    if (this.#short.size === 0) return [];
    const inUse = new Set(this.#last?.webhooks.map(({ secretFile }) => secretFile));
    const known = (): string[] => [...this.#short].filter((file) => inUse.has(file));
    // The next delivery reports a file that has become unusable.
    for (const file of known()) await this.keysIn(file).catch(() => {});
    return known();
  }
}

async function readKeys(file: string): Promise<readonly KeyObject[]> {
  const refusal = (problem: string): Fault => {
    const cure = 'it needs a line such as that of: echo "whsec_$(openssl rand -base64 32)"';
    return new Fault('misconfigured', `secret_file: ${file} ${problem}; ${cure}`);
  };
  const bytes = await readFile(file).catch(({ code }: NodeJS.ErrnoException) => {
    throw refusal(code === 'ENOENT' ? 'is missing' : `cannot be read (${code})`);
  });
  if (isUtf16(bytes)) throw refusal('is UTF-16: save it as UTF-8');
  const text = bytes.toString();
  if (WRAPPED_SECRET.test(text)) throw refusal('has a secret that goes on in the next line: join the two');
  const found = keysIn(text, 'standard-webhooks');
  if (found.kind === 'unreadable') throw refusal(found.problem);
  return found.keys;
}

const text = (form: RegExp, error: string) => z.string({ error }).regex(form, { error });

const integer = (min: bigint, max: bigint, error = `must be a whole number from ${min} to ${max}`) =>
  z.bigint({ error }).min(min, { error }).max(max, { error });

const FROM = 'must be "head" for new ops only, 0 for all, or the seq after which to begin';
const URL_FORM = 'must be an http or https URL without user and password';
const NO_SECRET = 'must be the path of a file, not the secret itself';

/** Rejects a secret that is given in place of a path, because a missing path would be logged. */
const isNoSecret = (given: string): boolean => !/^whsec_[A-Za-z0-9+/]{24,}={0,2}$/.test(given);

const entrySchema = z.strictObject(
  {
    name: text(CONSUMER_NAME, CONSUMER_NAME_RULE),
    stream: text(/^[^*]+$/, 'must be the id of one stream; there are no patterns'),
    url: z.string({ error: URL_FORM }).refine(isWebhookUrl, { error: URL_FORM }),
    secret_file: text(/./, 'must be the path of the file with the signing secret').refine(isNoSecret, NO_SECRET),
    from: z.union([z.literal('head'), integer(0n, I64_MAX, FROM)], { error: FROM }).default('head'),
    batch: integer(1n, BigInt(BATCH_OPS_MAX)).default(100n),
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

function parseWebhooks(bytes: Uint8Array, folder: string): Webhook[] {
  const parsed = fileSchema.safeParse(plain(readJson(fileText(bytes))));
  if (!parsed.success) throw new SettingsProblem(problemsOf(parsed.error));
  const entries = parsed.data.webhooks;
  const bytesMax = Math.min(BATCH_BYTES_MAX, Math.floor(ALL_BATCHES_BYTES / entries.length));
  const names = new Set<string>();
  return entries.map(({ name, stream, url, secret_file, from, batch, park_on }, at) => {
    if (names.has(`${name}/${stream}`))
      throw new Fault('misconfigured', `webhooks[${at}].name: an earlier webhook of this stream has this name`);
    names.add(`${name}/${stream}`);
    const limits = { ops: Number(batch), bytes: bytesMax };
    const secretFile = path.resolve(folder, secret_file);
    return { name, stream, url, secretFile, from, limits, parkOn: park_on.map(Number) };
  });
}

/** Converts JSON to plain values for the schema, with integers as bigints. */
function plain(value: JsonValue): unknown {
  if (value instanceof JsonNumber) return parseInt64(value.text) ?? NaN;
  if (Array.isArray(value)) return value.map(plain);
  if (!(value instanceof JsonObject)) return value;
  const [twice] = value.repeated;
  if (twice !== undefined) throw new Fault('misconfigured', `the member ${JSON.stringify(twice)} is given twice`);
  return Object.fromEntries([...value.members].map(([name, member]) => [name, plain(member)]));
}
