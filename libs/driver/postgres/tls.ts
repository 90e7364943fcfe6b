import { X509Certificate } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { type ConnectionOptions, getCACertificates } from 'node:tls';
import { Fault, fileText } from '@tidemark/kernel';
import pg from 'pg';
import { type PostgresAddress, isLoopback } from './address.ts';
import { mapError, mapFullServer, type PostgresUse } from './errors.ts';

interface TlsOptions {
  readonly caFile?: string | undefined;
  readonly connectTimeoutMs: number;
  warn(message: string): void;
}

/**
 * Returns how all connections to the address are encrypted, or false if they are not. This is decided once, so that a
 * server that offered TLS is never used in plain text later.
 */
export async function negotiateTls(
  address: PostgresAddress,
  use: PostgresUse,
  options: TlsOptions,
): Promise<ConnectionOptions | false> {
  const { host, mode, where } = address;
  const warn = (message: string): void => {
    if (!isLoopback(host)) options.warn(message);
  };
  // Read in every mode, so that a broken file is found before the day on which somebody turns TLS on.
  const tls = verification(address, options.caFile, use.caFileSetting);
  if (mode === 'disable') return false;
  if (mode === 'unverified') {
    warn(
      `the certificate of ${where} is not verified: an attacker on the network can read and change what is sent to ${host}`,
    );
    return { rejectUnauthorized: false };
  }
  if (mode !== 'prefer' || (await offersTls(address, tls, use, options.connectTimeoutMs))) return tls;
  warn(`${where} offers no TLS: what is sent to ${host} can be read on the network; set sslmode=require in its URL`);
  return false;
}

/** The host name goes unchecked only where no public CA is trusted, since anybody can get a certificate from those. */
function verification(
  { mode, rootCert }: PostgresAddress,
  caFile: string | undefined,
  setting: string,
): ConnectionOptions {
  const named = caFile === undefined ? [] : certificatesOf(caFile, setting);
  const trusting = (...ca: string[]): ConnectionOptions => ({ ca, rejectUnauthorized: true });
  if (rootCert === 'system') return trusting(...getCACertificates('default'), ...getCACertificates('system'), ...named);
  if (rootCert !== undefined) named.push(...certificatesOf(rootCert, 'sslrootcert of the Postgres URL'));
  if (mode === 'chain' && named.length > 0) return { ...trusting(...named), checkServerIdentity: () => undefined };
  return rootCert === undefined ? trusting(...getCACertificates('default'), ...named) : trusting(...named);
}

function certificatesOf(file: string, setting: string): string[] {
  const unusable = (why: string, cause?: unknown): Fault =>
    new Fault('misconfigured', `${setting}: ${file} ${why}`, { cause });
  let text: string;
  try {
    text = fileText(readFileSync(file));
  } catch (thrown) {
    if (thrown instanceof Fault) throw unusable(`is not a PEM file: ${thrown.message}`);
    throw unusable(`cannot be read (${(thrown as NodeJS.ErrnoException).code})`, thrown);
  }
  if (!/-----BEGIN [A-Z0-9 ]+-----/.test(text)) throw unusable('is not a PEM file');
  const blocks = text.match(/-----BEGIN CERTIFICATE-----[^-]*-----END CERTIFICATE-----/g);
  if (blocks === null) throw unusable('holds no CERTIFICATE block');
  try {
    for (const block of blocks) new X509Certificate(block);
  } catch (thrown) {
    throw unusable('holds a CERTIFICATE block that is not a certificate', thrown);
  }
  return blocks;
}

/** A server without TLS says so before anything else. Any other refusal, such as a wrong password, is thrown. */
async function offersTls(
  { url, where }: PostgresAddress,
  ssl: ConnectionOptions,
  use: PostgresUse,
  connectionTimeoutMillis: number,
): Promise<boolean> {
  const client = new pg.Client({ connectionString: url, ssl, connectionTimeoutMillis });
  client.on('error', () => {});
  try {
    await client.connect();
    return true;
  } catch (thrown) {
    if (/does not support SSL/.test((thrown as Error).message)) return false;
    throw mapFullServer(thrown, where) ?? mapError(thrown, where, use);
  } finally {
    await client.end().catch(() => {});
  }
}
