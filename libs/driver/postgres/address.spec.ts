import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { type ConnectionOptions, getCACertificates } from 'node:tls';
import { type Certificates, makeCertificates, serverTests } from '@tidemark/tools-services/testing';
import { isLoopback, negotiateTls, parseAddress } from './address.ts';
import { mapError } from './errors.ts';
import { PostgresPool } from './pool.ts';
import { USE } from '../testing/postgres/database.ts';

describe('the URL', () => {
  it('OPS-2: what cannot be used is refused in one line without the password', () => {
    for (const [text, why] of [
      ['hello', /no URL/],
      ['mysql://u:secret@h/d', /postgres:\/\//],
      ['postgres://u:secret@h/d?sslmode=often', /sslmode/],
      ['postgres://u:secret@h/d?sslrootcert=/x', /sslrootcert/],
      ['postgres://u:secret@h/d?sslmode=no-verify&channel_binding=require', /channel_binding/],
    ] as const) {
      expect(() => parseAddress(text)).toThrow(why);
      expect(() => parseAddress(text)).not.toThrow(/secret/);
    }
  });

  it('OPS-2: the database is named without user and password', () => {
    expect(parseAddress('postgres://u:secret@db.example:6432/d?sslmode=require')).toMatchObject({
      host: 'db.example',
      mode: 'require',
      where: 'Postgres db.example:6432/d',
    });
    expect(parseAddress('postgres:///d?host=/run/pg&sslmode=require')).toMatchObject({
      host: '/run/pg',
      mode: 'disable',
    });
  });

  it('SEC-1: sslmode decides about TLS, and channel_binding=require always needs it', () => {
    const modeOf = (query: string) => parseAddress(`postgres://u@h/d?${query}`).mode;
    expect(['', 'sslmode=allow', 'sslmode=no-verify', 'sslmode=verify-ca'].map(modeOf)).toEqual([
      'prefer',
      'prefer',
      'unverified',
      'require',
    ]);
    expect(modeOf('channel_binding=require')).toBe('require');
    expect(modeOf('channel_binding=prefer')).toBe('prefer');
  });

  it('OPS-2: its options choose a schema in every way that the server takes', () => {
    for (const [options, searchPath] of [
      ['-c search_path=prod', 'prod'],
      ['-c work_mem=1MB -csearch_path=a --search-path="$user",\\ b', '"$user", b'],
      ['-c work_mem=1MB', undefined],
    ] as const) {
      const url = `postgres://u@h/d?options=${encodeURIComponent(options)}`;
      expect(parseAddress(url).searchPath).toBe(searchPath);
    }
    expect(parseAddress('postgres://u@h/d').searchPath).toBeUndefined();
  });

  it('SEC-1: only loopback addresses and sockets count as this machine', () => {
    for (const host of ['localhost', '127.0.0.1', '127.8.0.1', '::1', '[::1]', '/run/pg'])
      expect(isLoopback(host)).toBe(true);
    for (const host of ['db.example', '128.0.0.1', '127.example.org']) expect(isLoopback(host)).toBe(false);
  });
});

const folder = mkdtempSync(path.join(tmpdir(), 'tidemark-tls-'));
afterAll(() => rmSync(folder, { recursive: true }));

let certificates: Certificates;
beforeAll(async () => {
  certificates = await makeCertificates();
});

const OPTIONS = { connectTimeoutMs: 10_000, warn: () => {} };
const ANYWHERE = 'postgres://u@db.example:5432/d';

function file(name: string, text: string): string {
  const full = path.join(folder, name);
  writeFileSync(full, text);
  return full;
}

describe('CA certificates of a file', () => {
  it('SEC-1: are trusted in addition to Node’s own', async () => {
    const caFile = file('root.pem', `\uFEFF${certificates.root}`);
    const tls = await negotiateTls(parseAddress(`${ANYWHERE}?sslmode=require`), USE, { ...OPTIONS, caFile });
    const { ca } = tls as { ca: string[] };
    expect(ca).toEqual([...getCACertificates('default'), expect.stringContaining('BEGIN CERTIFICATE')]);
    expect(certificates.root).toContain(ca.at(-1));
    expect(ca.length).toBeGreaterThan(100);
  });

  it('OPS-2: a file that is missing or holds none is refused with the setting and the path', async () => {
    const files = {
      'cannot be read \\(ENOENT\\)': path.join(folder, 'missing.pem'),
      'is no PEM file': file('text.pem', 'hello'),
      'is no PEM file: not UTF-8 but UTF-16: save it as UTF-8': file('utf-16.pem', '\0-\0-'),
      'holds no CERTIFICATE block': file('key.pem', certificates.server.key),
      'that is no certificate': file('broken.pem', '-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----\n'),
    };
    for (const [why, caFile] of Object.entries(files)) {
      for (const mode of ['require', 'disable']) {
        const refused = negotiateTls(parseAddress(`${ANYWHERE}?sslmode=${mode}`), USE, { ...OPTIONS, caFile });
        await expect(refused).rejects.toMatchObject({
          code: 'misconfigured',
          message: expect.stringMatching(new RegExp(`^SPEC_CA_FILE: ${caFile} .*${why}[^\n]*$`)),
        });
      }
    }
  });
});

test('SEC-1: an unverified certificate causes a warning, except on this machine', async () => {
  for (const [host, count] of [
    ['db.example', 1],
    ['127.0.0.1', 0],
  ] as const) {
    const warn = jest.fn();
    const tls = await negotiateTls(parseAddress(`postgres://u@${host}/d?sslmode=no-verify`), USE, { ...OPTIONS, warn });
    expect(tls).toEqual({ rejectUnauthorized: false });
    expect(warn).toHaveBeenCalledTimes(count);
  }
});

describe('a server that offers no TLS', () => {
  const plainTest = serverTests('postgres', () => ({ env: { ...process.env, DATABASE_URL: '' } }));

  plainTest(
    'SEC-1: is refused under require and used in plain text under prefer, with a warning if it is another host',
    async ({ endpoint }) => {
      const warnings: string[] = [];
      const options = {
        caFile: undefined,
        connectTimeoutMs: 10_000,
        warn: (message: string) => void warnings.push(message),
      };
      const decided = (mode: string, host?: string) => {
        const address = parseAddress(`${endpoint}?sslmode=${mode}`);
        return negotiateTls(host === undefined ? address : { ...address, host }, USE, options);
      };
      expect(await decided('prefer')).toBe(false);
      expect(await decided('disable', 'db.example')).toBe(false);
      expect(await decided('require', 'db.example')).toMatchObject({ rejectUnauthorized: true });
      expect(warnings).toEqual([]);
      expect(await decided('prefer', 'db.example')).toBe(false);
      expect(warnings).toEqual([expect.stringMatching(/db\.example.*sslmode=require/)]);
      const tls = (await decided('require')) as ConnectionOptions;
      const pool = new PostgresPool(parseAddress(endpoint), tls, 1, 10_000);
      const refused = await pool.acquire().catch((thrown) => mapError(thrown, 'Postgres', USE));
      expect(refused).toMatchObject({ code: 'unavailable' });
    },
  );
});
