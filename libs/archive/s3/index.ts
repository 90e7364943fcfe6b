import { hash } from 'node:crypto';
import {
  DeleteObjectCommand,
  GetObjectCommand,
  ListObjectsV2Command,
  PutObjectCommand,
  S3Client,
  type S3ServiceException,
} from '@aws-sdk/client-s3';
import { agentSettings, type AwsCredentials, deniedAction, newSdkClient } from '@tidemark/driver/aws';
import { Fault, type Random, type Sleeper } from '@tidemark/kernel';
import { type Archive, ColdFile } from '../port.ts';

export interface S3ArchiveOptions {
  readonly bucket: string;
  /** Empty, or ends with a slash. */
  readonly prefix: string;
  /** The endpoint of an S3-compatible server. The default is AWS. */
  readonly endpoint?: string | undefined;
  /** Where the bucket is looked for first. If S3 names another region, that one is used. */
  readonly region?: string | undefined;
  /** Default: found as all AWS tools find them. */
  readonly credentials?: AwsCredentials;
  /** What messages call it. */
  readonly noun?: string | undefined;
  readonly sleeper: Sleeper;
  readonly random: Random;
}

/** The time limit of one call, including its retries and its body. */
const CALL_MS_MAX = 20_000;
/** R2 and Google take one write a second for each name. A throttled call waits between once and twice as long. */
const THROTTLED_MS = 1000;

type Send<T> = (client: S3Client, options: { readonly abortSignal: AbortSignal }) => Promise<T>;

/** An archive in a bucket that exists. Sends nothing before its first use. */
export function connectS3Archive(options: S3ArchiveOptions): Archive {
  return new S3Archive(options);
}

class S3Archive implements Archive {
  readonly where: string;
  readonly #options: S3ArchiveOptions;
  #client: S3Client;

  constructor(options: S3ArchiveOptions) {
    const { bucket, prefix, region, credentials, sleeper, noun = 'archive' } = options;
    this.where = `the ${noun} s3://${bucket}/${prefix}`;
    this.#options = options;
    const settings = {
      ...serverSettings(options),
      ...(region && { region }),
      ...(credentials && { credentials }),
      requestHandler: agentSettings(),
    };
    this.#client = newSdkClient(S3Client, settings, sleeper);
  }

  async put(name: string, bytes: Uint8Array): Promise<void> {
    const input = this.#upload(name, bytes);
    await this.#call('PutObject', (client, options) => client.send(new PutObjectCommand(input), options));
  }

  create(name: string, bytes: Uint8Array): Promise<boolean> {
    const input = { ...this.#upload(name, bytes), IfNoneMatch: '*' };
    return this.#call('PutObject', async (client, options) => {
      try {
        await client.send(new PutObjectCommand(input), options);
        return true;
      } catch (thrown) {
        if (['PreconditionFailed', 'ConditionalRequestConflict'].includes((thrown as Error).name)) return false;
        throw thrown;
      }
    });
  }

  async unfinished(): Promise<string[]> {
    return [];
  }

  tail(name: string, length: number): Promise<Buffer | null> {
    return this.get(name, `bytes=-${length}`);
  }

  get(name: string, Range?: string): Promise<Buffer | null> {
    return this.#call('GetObject', async (client, options) => {
      try {
        const { Body } = await client.send(new GetObjectCommand({ ...this.#key(name), Range }), options);
        return Buffer.from(await Body!.transformToByteArray());
      } catch (thrown) {
        if ((thrown as Error).name === 'NoSuchKey') return null;
        if ((thrown as Error).name === 'InvalidRange') return Buffer.alloc(0);
        throw (thrown as Error).name === 'InvalidObjectState' ? new ColdFile(name, this.where, thrown) : thrown;
      }
    });
  }

  async files(folder: string): Promise<string[]> {
    const names = await this.#list(folder === '.' ? '' : `${folder}/`);
    return names.filter((name) => /[^/]$/.test(name)).sort();
  }

  async folders(): Promise<string[]> {
    return (await this.#list('')).flatMap((name) => (name.endsWith('/') ? [name.slice(0, -1)] : [])).sort();
  }

  async remove(name: string): Promise<void> {
    await this.#call('DeleteObject', async (client, options) => {
      try {
        await client.send(new DeleteObjectCommand(this.#key(name)), options);
      } catch (thrown) {
        // Google says so of a file that is gone already.
        if ((thrown as Error).name !== 'NoSuchKey') throw thrown;
      }
    });
  }

  async close(): Promise<void> {
    this.#client.destroy();
  }

  #upload(name: string, bytes: Uint8Array) {
    // A bucket with Object Lock demands a checksum, and every compatible server knows this one.
    const checksum = this.#options.endpoint && { ContentMD5: hash('md5', bytes, 'base64') };
    return { ...this.#key(name), ...checksum, Body: bytes };
  }

  #key(name: string) {
    return { Bucket: this.#options.bucket, Key: this.#options.prefix + name };
  }

  /** The names of folders end with a slash. */
  async #list(folder: string): Promise<string[]> {
    const { Bucket, Key: Prefix } = this.#key(folder);
    const keys: string[] = [];
    let ContinuationToken: string | undefined;
    do {
      const input = { Bucket, Prefix, Delimiter: '/', ContinuationToken };
      const page = await this.#call('ListBucket', (client, options) =>
        client.send(new ListObjectsV2Command(input), options),
      );
      for (const file of page.Contents ?? []) keys.push(file.Key!);
      for (const inner of page.CommonPrefixes ?? []) keys.push(inner.Prefix!);
      ContinuationToken = page.NextContinuationToken;
    } while (ContinuationToken);
    return keys.map((key) => key.slice(Prefix.length));
  }

  /** Repeats a throttled call until its time is over. */
  async #call<T>(action: string, send: Send<T>): Promise<T> {
    const { sleeper, random } = this.#options;
    const [late, done] = [new AbortController(), new AbortController()];
    void sleeper.sleep(CALL_MS_MAX, done.signal).then(() => done.signal.aborted || late.abort());
    let refusal: S3ServiceException | undefined;
    try {
      while (!late.signal.aborted) {
        try {
          return await this.#sendToItsRegion(send, late.signal);
        } catch (thrown) {
          if (thrown instanceof ColdFile) throw thrown;
          if (late.signal.aborted) break;
          refusal = thrown as S3ServiceException;
          if (!isThrottled(refusal)) break;
        }
        await sleeper.sleep(THROTTLED_MS * (1 + random.fraction()), late.signal);
      }
    } finally {
      done.abort();
    }
    const what = refusal === undefined ? 'does not respond' : problemOf(refusal, action, this.#options);
    const permission = refusal?.name === 'AccessDenied' ? (deniedAction(refusal.message) ?? `s3:${action}`) : undefined;
    throw new Fault('unavailable', `${this.where} ${what}`, { cause: refusal, permission });
  }

  /**
   * This avoids the SDK's `followRegionRedirects`, which asks the wrong region first in every call, and changes the
   * region of the client under the calls that run beside it.
   */
  async #sendToItsRegion<T>(send: Send<T>, abortSignal: AbortSignal): Promise<T> {
    try {
      return await send(this.#client, { abortSignal });
    } catch (thrown) {
      const region = regionNamedBy(thrown as S3ServiceException);
      if (region === undefined) throw thrown;
      const { credentials, requestHandler } = this.#client.config;
      this.#client = new S3Client({ ...serverSettings(this.#options), region, credentials, requestHandler });
      return send(this.#client, { abortSignal });
    }
  }
}

function serverSettings({ endpoint }: S3ArchiveOptions) {
  return {
    // Not every compatible server knows the SDK's newer checksums.
    ...(endpoint && { endpoint, forcePathStyle: true, requestChecksumCalculation: 'WHEN_REQUIRED' as const }),
    // With this header the SDK would send a large file through an agent of its own, bypassing the proxy.
    expectContinueHeader: false,
  };
}

/** The region of the bucket, if the request was sent to another one or signed for it. */
function regionNamedBy({ $metadata, $response }: S3ServiceException): string | undefined {
  const status = $metadata?.httpStatusCode;
  return status === 301 || status === 400 ? $response?.headers['x-amz-bucket-region'] : undefined;
}

function isThrottled({ name, $metadata }: S3ServiceException): boolean {
  return $metadata?.httpStatusCode === 429 || name === 'SlowDown';
}

/**
 * Completes a sentence that begins with the archive. The server's own words stay, because only they name a key or a
 * policy.
 */
function problemOf(error: S3ServiceException, action: string, { noun }: S3ArchiveOptions): string {
  const { name, message, $metadata } = error;
  const status = $metadata?.httpStatusCode ?? 0;
  const said = `${name}: ${message}`.replace(/\s+/g, ' ');
  const refuses = `refuses s3:${action} (${said})`;
  if (name === 'NoSuchBucket') return `has no bucket: create it, or correct ${noun ? 'its name' : 'TIDEMARK_ARCHIVE'}`;
  if (status === 501) return `${refuses}: the server lacks a feature, such as conditional writes`;
  if (name === 'CredentialsProviderError') return `cannot be used: no AWS credentials are available now (${message})`;
  if (isThrottled(error)) return `has throttled s3:${action} for ${CALL_MS_MAX / 1000} s (${said})`;
  if (status === 301) return `is in another region (${said}): correct AWS_REGION or TIDEMARK_ARCHIVE_ENDPOINT`;
  if (status < 400 || status >= 500) return `cannot be reached (${said})`;
  if (/\bkms[:.]/i.test(said))
    return `${refuses}: the KMS key of the bucket must be enabled, and allow kms:Decrypt and, for relays, kms:GenerateDataKey`;
  return status === 403 ? `${refuses}: check the credentials and their permissions` : refuses;
}
