import { ClassicLevel } from 'classic-level';
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { SpecFolder, keyOf, statuses } from '../testing/embedded/store.ts';
import { encodeCommit, expiresAtNs, stateOf } from './format.ts';

let folder: SpecFolder;
beforeEach(async () => (folder = await SpecFolder.make()));
afterEach(() => folder.end());

describe('opening a folder', () => {
  test('OPS-5: a folder of a newer format is refused in one line', async () => {
    await putRaw('!format', '2');
    await expect(folder.open()).rejects.toMatchObject({
      code: 'misconfigured',
      message: `dedupe store ${folder.path}: format 2 is newer than 1, the newest this build reads`,
    });
  });

  test('OPS-5: a refused folder is unchanged and unlocked', async () => {
    await putRaw('!format', '2');
    await expect(folder.open()).rejects.toThrow();
    await putRaw('!format', '1');
    await expect(folder.open()).resolves.toBeDefined();
  });

  test.each(['', '0', '1.5', 'one', '\u0001'])('OPS-5: a format number of %p is corrupt', async (mark) => {
    await putRaw('!format', mark);
    await expect(folder.open()).rejects.toMatchObject({ code: 'corrupt' });
  });

  test('OPS-5: a LevelDB folder of something else is refused, so that no sweep deletes its data', async () => {
    await putRaw('a', 'b');
    await expect(folder.open()).rejects.toMatchObject({ code: 'misconfigured' });
  });

  test('OPS-5: the first opening writes the format number', async () => {
    await (await folder.open()).close();
    const db = new ClassicLevel(folder.path);
    expect(await db.get('!format')).toBe('1');
    await db.close();
  });

  test('DDP-1: a value of another shape counts as an id that was never seen', async () => {
    await (await folder.open()).close();
    await putRaw('acme/clicks/old', '8 bytes!');
    const store = await folder.open();
    expect(statuses(await store.reserve([keyOf('old')], 30_000))).toEqual(['claimed']);
  });

  test('DDP-1: a commit writes the stored key and nine bytes, and nothing else', async () => {
    const store = await folder.open();
    const keys = [
      { tenant: 'acme', table: 'clicks', id: 'evt-123' },
      { tenant: '0', table: 'clicks', id: 'e1' },
      { tenant: 'acme-co', table: 'db.t', id: 'a/b' },
      { tenant: '0', table: 't', id: '#%café' },
      { tenant: 'acme', table: 't', id: 'x'.repeat(1024) },
      { tenant: 'acme', table: 't', id: 'x'.repeat(1025) },
    ];
    await store.commit(await store.reserve(keys, 30_000), 0);
    await store.close();
    const db = new ClassicLevel<string, Uint8Array>(folder.path, { valueEncoding: 'view' });
    const entries = (await db.iterator().all()).map(([key, value]) => [key, Buffer.from(value).toString('hex')]);
    await db.close();
    expect(entries).toEqual(
      [
        '!format',
        '0/clicks/e1',
        '0/t/%23%25caf%C3%A9',
        'acme-co/db%2Et/a%2Fb',
        'acme/clicks/evt-123',
        expect.stringMatching(/^acme\/t\/#c6d8e9905300876046729949cc95c238[0-9a-f]{32}$/),
        `acme/t/${'x'.repeat(1024)}`,
      ].map((key) => [key, key === '!format' ? '31' : '020000000000000000']),
    );
  });

  test('DDP-2: a second opening in one process is refused as well', async () => {
    await folder.open();
    await expect(folder.open()).rejects.toMatchObject({ code: 'misconfigured' });
  });

  test('DDP-1: a folder that cannot be created is misconfigured, and a damaged one corrupt', async () => {
    await expect(folder.open({ folder: '/dev/null/dedupe' })).rejects.toMatchObject({ code: 'misconfigured' });
    await writeFile(join(folder.path, 'CURRENT'), 'no manifest');
    await expect(folder.open()).rejects.toMatchObject({ code: 'corrupt' });
  });
});

async function putRaw(key: string, value: string): Promise<void> {
  const db = new ClassicLevel(folder.path);
  await db.put(key, value);
  await db.close();
}

const NOW_MS = 1_790_000_000_000;
const hex = (value: Uint8Array) => Buffer.from(value).toString('hex');

describe('the value of a committed id', () => {
  test('DDP-1: is 0x02 and the expiry in Unix nanoseconds, big-endian; 0 means never', () => {
    expect(hex(encodeCommit(expiresAtNs(NOW_MS, 3_600_000)))).toBe('0218d75eca54aba000');
    expect(hex(encodeCommit(expiresAtNs(NOW_MS, 0)))).toBe('020000000000000000');
    expect(hex(encodeCommit(expiresAtNs(NOW_MS, -1)))).toBe('020000000000000000');
  });

  test.each([Number.MAX_SAFE_INTEGER, Number.MAX_VALUE, Infinity])(
    'DDP-5: a retention of %d ms ends at the last possible time, and does not wrap',
    (retentionMs) => {
      const value = encodeCommit(expiresAtNs(NOW_MS, retentionMs));
      expect(hex(value)).toBe('027fffffffffffffff');
      expect(stateOf(value, NOW_MS)).toBe('live');
    },
  );

  test('DDP-5: is live to the last millisecond of its retention', () => {
    const value = encodeCommit(expiresAtNs(NOW_MS, 1_000));
    expect([999, 1_000].map((ms) => stateOf(value, NOW_MS + ms))).toEqual(['live', 'expired']);
    const odd = encodeCommit(expiresAtNs(NOW_MS, 0.4));
    expect([0, 1].map((ms) => stateOf(odd, NOW_MS + ms))).toEqual(['live', 'expired']);
  });

  test.each(['', '02', '0200000000000000', '02000000000000000000', '010000000000000000', '1790000000000'])(
    'DDP-1: anything else (%p) is unreadable',
    (text) => expect(stateOf(Buffer.from(text, 'hex'), NOW_MS)).toBe('unreadable'),
  );

  test('DDP-1: is read at any offset of a larger buffer', () => {
    const padded = Buffer.concat([Buffer.from([9, 9, 9]), encodeCommit(1n)]);
    expect(stateOf(padded.subarray(3), NOW_MS)).toBe('expired');
  });
});
