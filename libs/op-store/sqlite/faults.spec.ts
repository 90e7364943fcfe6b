import { mkdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { anOp, someOps } from '../testing/index.ts';
import type { Op } from '@tidemark/wire';
import Database from 'better-sqlite3';
import { LogWriter, openToWrite } from './log-writer.ts';
import { sqlitePrefixRegistry } from './replicas.ts';
import { anAppend, Scratch, stored } from '../testing/sqlite/scratch.ts';

let scratch: Scratch;
beforeEach(() => (scratch = new Scratch()));
afterEach(() => scratch.remove());

describe('while another process writes', () => {
  let writer: Database.Database;
  /** The other process takes the lock afterwards, because a start writes. */
  async function openBesideWriter(busyTimeoutMs?: number) {
    const stores = await scratch.openWithThread(busyTimeoutMs);
    writer = new Database(scratch.file);
    writer.exec('BEGIN IMMEDIATE');
    return stores;
  }
  afterEach(() => writer.close());

  it('an append waits while this thread reads, and is stored when the other process has finished', async () => {
    const { opStore } = await openBesideWriter();
    const appended = opStore.append('s', someOps(1));
    expect(await opStore.read('s', 0n, 10)).toEqual({ ops: [], next: 0n });
    writer.exec('COMMIT');
    expect(await appended).toEqual([{ kind: 'stored', seq: 1n }]);
  });

  it('OPS-6: an append is not done when the wait is over', async () => {
    const { opStore } = await openBesideWriter(100);
    await expect(opStore.append('s', someOps(1))).rejects.toMatchObject({
      code: 'unavailable',
      outcome: 'not-done',
      message: expect.stringContaining(scratch.file),
    });
  });

  it('OPS-3: an append that waits when the store is closed is still stored, and a later call is refused', async () => {
    const { opStore } = await openBesideWriter();
    const appended = opStore.append('s', someOps(1));
    const closed = opStore.close();
    await expect(opStore.append('s', someOps(2))).rejects.toMatchObject({ code: 'unavailable', outcome: 'not-done' });
    writer.exec('COMMIT');
    expect(await appended).toEqual([{ kind: 'stored', seq: 1n }]);
    await closed;
  });

  it('RLY-15: a known replica is answered without waiting', async () => {
    await openBesideWriter();
    writer.exec(`INSERT INTO prefix_claims VALUES ('s', 'aaaa', 'uuid-A'); COMMIT; BEGIN IMMEDIATE`);
    const { prefixRegistry } = await scratch.open(0);
    expect(await prefixRegistry.register('s', 'aaaa', 'uuid-A')).toEqual({ outcome: 'registered' });
  });
});

describe('what has run out', () => {
  it('OPS-6: with a full disk an append is not done; with space again the stream continues where it was', async () => {
    await (await scratch.open()).close();
    const handle = openToWrite(scratch.file);
    const writer = new LogWriter({ file: scratch.file, busyTimeoutMs: 0 }, () => handle);
    const write = (...ops: Op[]) => writer.write([anAppend('s', ...ops)]).outcomes;
    expect(write(...someOps(2))).toEqual([stored(1n, 2n)]);
    handle.pragma('max_page_count = 1');
    const large = anOp({ opId: 'large', value: 'v'.repeat(100_000) });
    expect(write(large)).toMatchObject([{ kind: 'failed', fault: { code: 'disk_full', outcome: 'not-done' } }]);
    handle.pragma('max_page_count = 1000000');
    expect(write(large)).toEqual([stored(3n)]);
    writer.close();
  });

  it('RLY-15: a replica whose candidates are all taken is refused as unavailable, and claims nothing', async () => {
    const connection = await scratch.connect();
    const registry = sqlitePrefixRegistry(connection, 2);
    for (const prefix of ['aaaa', 'd7rm', 'w299']) await registry.register('s', prefix, `owner of ${prefix}`);
    await expect(registry.register('s', 'aaaa', 'uuid-B')).rejects.toMatchObject({ code: 'unavailable' });
    expect(await registry.register('s', 'free', 'uuid-B')).toEqual({ outcome: 'registered' });
    await connection.close();
  });
});

describe('a file that cannot be used is refused in one line that names it', () => {
  const refusal = (code: string) => ({ code, message: expect.stringMatching(new RegExp(`^${scratch.file}[^\n]*$`)) });

  it('OPS-2: a folder in its place', async () => {
    mkdirSync(scratch.file);
    await expect(scratch.open()).rejects.toMatchObject(refusal('misconfigured'));
  });

  it('OPS-2: a file where its folder must be', async () => {
    const inside = new Scratch();
    writeFileSync(scratch.file, '');
    const file = path.join(scratch.file, 'below', 'ops.sqlite');
    await expect(Object.assign(inside, { file }).open()).rejects.toMatchObject(refusal('misconfigured'));
    await inside.remove();
  });

  it('OPS-2: something that is no database, which stays as it was', async () => {
    writeFileSync(scratch.file, 'not a database, but long enough to be taken for one'.repeat(100));
    await expect(scratch.open()).rejects.toMatchObject(refusal('corrupt'));
  });

  it('makes the folder when it is missing', async () => {
    const file = path.join(scratch.folder, 'a', 'b', 'ops.sqlite');
    const nested = Object.assign(new Scratch(), { file });
    expect(await (await nested.open()).opStore.head('s')).toBe(0n);
    await nested.remove();
  });
});
