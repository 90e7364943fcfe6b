/** RELAY_WEBHOOKS_FILE, and the secret files that it names. */
import type { KeyObject } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import path from 'node:path';
import { asFault, type Clock, Fault, isUtf16, LruMap } from '@tidemark/kernel';
import type { Webhook } from '@tidemark/relay';
import { SettingsProblem } from '@tidemark/service-kit';
import { hasShortKey, keysIn } from '@tidemark/tables/secrets';
import { parseWebhooks, WEBHOOKS_MAX } from '@tidemark/stores/webhooks';
import type { SignedFormat } from '@tidemark/wire/vendors';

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
  /** Like `#keys`, this is keyed by `useOf`. */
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
      if ('problems' in webhooks) throw new SettingsProblem(webhooks.problems);
      for (const [at, { secretFile, payload }] of webhooks.entries())
        await this.keysIn(secretFile, payload?.vendor?.format).catch((thrown) =>
          problems.push(`webhooks[${at}].${asFault(thrown).message}`),
        );
      if (problems.length === 0) return (this.#last = { bytes, webhooks }).webhooks;
    } catch (thrown) {
      problems.push(...(thrown instanceof SettingsProblem ? thrown.problems : [asFault(thrown).message]));
    }
    throw new SettingsProblem(problems.slice(0, 10).map((what) => `RELAY_WEBHOOKS_FILE: ${this.#file}: ${what}`));
  }

  /** Reads the keys of a secret file. Throws `misconfigured`, with a message that never quotes the file. */
  keysIn(secretFile: string, format?: SignedFormat): Promise<readonly KeyObject[]> {
    const use = useOf(secretFile, format);
    const known = this.#keys.get(use);
    const nowMs = this.#clock.monotonic();
    if (known !== undefined && nowMs - known.atMs < KEYS_MS) return known.keys;
    const keys = readKeys(secretFile, format).then((read) => {
      if (hasShortKey(read)) this.#short.add(use);
      else this.#short.delete(use);
      return read;
    });
    this.#keys.set(use, { keys, atMs: nowMs });
    return keys;
  }

  /** The secret files in use that have a short key. Reads them again, so that a fix is noticed without a delivery. */
  async withShortKeys(): Promise<string[]> {
    if (this.#short.size === 0) return [];
    const files = new Set<string>();
    for (const { secretFile, payload } of this.#last?.webhooks ?? []) {
      const format = payload?.vendor?.format;
      if (!this.#short.has(useOf(secretFile, format))) continue;
      // The next delivery reports a file that has become unusable.
      if (await this.keysIn(secretFile, format).then(hasShortKey, () => true)) files.add(secretFile);
    }
    return [...files];
  }
}

/** Formats make different keys of the same secret. */
const useOf = (secretFile: string, format: SignedFormat | undefined): string => `${format ?? ''} ${secretFile}`;

async function readKeys(file: string, format: SignedFormat = 'standard-webhooks'): Promise<readonly KeyObject[]> {
  const refusal = (problem: string): Fault => {
    const fix = 'it needs a line such as that of: echo "whsec_$(openssl rand -base64 32)"';
    return new Fault('misconfigured', `secret_file: ${file} ${problem}; ${fix}`);
  };
  const bytes = await readFile(file).catch(({ code }: NodeJS.ErrnoException) => {
    throw refusal(code === 'ENOENT' ? 'is missing' : `cannot be read (${code})`);
  });
  if (isUtf16(bytes)) throw refusal('is UTF-16: save it as UTF-8');
  const text = bytes.toString();
  if (WRAPPED_SECRET.test(text)) throw refusal('has a secret that continues on the next line: join the two');
  const found = keysIn(text, format);
  if (found.kind === 'unreadable') throw refusal(found.problem);
  return found.keys;
}
