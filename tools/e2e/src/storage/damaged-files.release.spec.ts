import { mkdirSync, renameSync, rmSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { DatabaseSync } from 'node:sqlite';
import { LOST_COMMITS_FIX, STORE_UNREACHABLE } from '@tidemark/kernel';
import { untilPasses } from '../testing/deployment.ts';
import { buildServices } from '../testing/service-process.ts';
import { MeteredSite, range, usageOf } from './metered-site.ts';

const INVOICE = ['query', 'calls', 'usage', '--wait', '--strict'];

jest.setTimeout(300_000);
beforeAll(buildServices);

/** The events are folded, and then lost with the log's `-wal` file. Only ingest keeps running. */
async function sendAndLose(site: MeteredSite, events: readonly number[], { losesStart = false } = {}): Promise<void> {
  // The last process that closes the log moves its commits into the main file.
  await site.stop(['fold-worker']);
  await site.stop(['relay']);
  await site.start(['relay', 'fold-worker']);
  if (!losesStart) {
    using log = new DatabaseSync(path.join(site.data, 'relay.sqlite'), { timeout: 10_000 });
    log.exec('PRAGMA wal_checkpoint(TRUNCATE)');
  }
  await site.send(events);
  await site.usage();
  await site.kill('relay');
  await site.kill('fold-worker');
  for (const suffix of ['-wal', '-shm']) rmSync(path.join(site.data, `relay.sqlite${suffix}`));
}

test('LIF-28: a backlog does not hide a lost -wal file, and the advice ends with exact totals', async () => {
  await using site = new MeteredSite();
  await site.start();
  await site.send(range(0, 100));
  await site.usage();
  await sendAndLose(site, range(100, 200));

  await site.send(range(200, 450));
  await site.start(['relay']);
  await untilPasses(async () => expect(await site.get('relay', '/v1/intake?wait=5')).toMatchObject({ pending: 0 }));
  await site.start(['fold-worker']);
  expect((await site.usage()).warning).toContain('seqs 101 to 200');
  for (const command of [INVOICE, ['doctor', '--strict'], ['log', 'verify']]) {
    const { code, stdout, stderr } = await site.run(...command);
    expect(stdout + stderr).toContain(LOST_COMMITS_FIX);
    expect(code).not.toBe(0);
  }
  const status = await site.run('status');
  expect(status.stdout + status.stderr).toContain('seqs 101 to 200');

  await site.stop();
  await site.tidemark('restore', '--in-place');
  await site.start();
  await site.send(range(0, 450));
  await untilPasses(async () => expect(await site.usage()).toEqual(usageOf(range(0, 450))));
  expect(await site.run(...INVOICE)).toMatchObject({ code: 1, stderr: expect.stringContaining('--accept restores=1') });
  const accepting = [...INVOICE, '--accept', 'restores=1'];
  for (const command of [accepting, ['doctor', '--strict'], ['log', 'verify', '--views']])
    await site.tidemark(...command);
});

test("LIF-12: a lost -wal file that had the relay's start counts as a restore, and the resend is exact", async () => {
  await using site = new MeteredSite();
  await site.start();
  await site.send(range(0, 100));
  await site.usage();
  await sendAndLose(site, range(100, 200), { losesStart: true });

  await site.send(range(200, 450));
  await site.start(['relay', 'fold-worker']);
  await untilPasses(async () => expect(await site.usage()).toEqual(usageOf([...range(0, 100), ...range(200, 450)])));
  expect(await site.run(...INVOICE)).toMatchObject({ code: 1, stderr: expect.stringContaining('--accept restores=1') });
  await site.send(range(0, 450));
  expect(await site.usage()).toEqual(usageOf(range(0, 450)));
  await site.tidemark(...INVOICE, '--accept', 'restores=1');
});

test('LIF-28: the advice also repairs a log that has lost all its ops', async () => {
  await using site = new MeteredSite();
  await site.start();
  await site.send(range(0, 100));
  await site.usage();
  await site.stop();
  for (const suffix of ['', '-wal', '-shm']) rmSync(path.join(site.data, `relay.sqlite${suffix}`), { force: true });
  await site.start();
  expect((await site.usage()).warning).toContain(LOST_COMMITS_FIX);

  await site.stop();
  expect(await site.run('restore', '--in-place')).toMatchObject({
    code: 2,
    stderr: expect.stringContaining('restored,'),
  });
  await site.start();
  await site.send(range(0, 150));
  await untilPasses(async () => expect(await site.usage()).toEqual(usageOf(range(0, 150))));
});

test('LIF-28: after a deletion the advice names the loss, which an invoice must accept', async () => {
  await using site = new MeteredSite();
  site.setRule({ streams: ['*'], age: '1s', then: 'delete' });
  await site.start();
  await site.send(range(0, 100));
  await site.untilCut('calls', 1);
  await sendAndLose(site, range(100, 120));
  await site.start(['relay', 'fold-worker']);
  await site.send(range(120, 150));
  expect((await site.usage()).warning).toContain(LOST_COMMITS_FIX);

  await site.stop();
  expect(await site.run('restore', '--in-place')).toMatchObject({
    code: 1,
    stdout: expect.stringContaining('cannot be rebuilt'),
  });
  await site.start();
  const warning = expect.stringMatching(/may lack up to 20 events.*tidemark erase/);
  await untilPasses(async () => expect(await site.usage()).toMatchObject({ count: 130, warning }));
  expect((await site.run(...INVOICE)).code).not.toBe(0);
  await site.tidemark(...INVOICE, '--accept', 'restores=1,lost-ops=20');

  await site.tidemark('erase', 'calls', '--yes');
  await site.send(range(0, 150));
  expect(await site.usage()).toEqual(usageOf(range(0, 150)));
});

test('the advice for damaged ids ends with exact totals', async () => {
  await using site = new MeteredSite();
  const ids = path.join(site.data, 'dedupe');
  await site.start();
  await site.send(range(0, 100));
  await site.stop(['ingest']);
  writeFileSync(path.join(ids, 'CURRENT'), Buffer.alloc(16));
  await expect(site.start(['ingest'])).rejects.toThrow('move this folder aside, and start ingest again');

  renameSync(ids, `${ids}-damaged`);
  await site.start(['ingest']);
  await site.send(range(0, 150));
  expect(await site.usage()).toEqual(usageOf(range(0, 150)));
});

test('services wait at their first start while another process has locked the new files', async () => {
  await using site = new MeteredSite();
  mkdirSync(path.join(site.data, 'queue'), { recursive: true });
  const locks = ['relay.sqlite', 'queue/queue.sqlite'].map((name) => new DatabaseSync(path.join(site.data, name)));
  for (const lock of locks) lock.exec('PRAGMA journal_mode = WAL; BEGIN IMMEDIATE');
  const unlock = async (): Promise<void> => {
    await untilPasses(async () =>
      expect(site.warnings().filter((line) => line.includes(STORE_UNREACHABLE))).toHaveLength(3),
    );
    for (const lock of locks) lock.close();
  };
  await Promise.all([site.start(), unlock()]);
  await site.send(range(0, 10));
  expect(await site.usage()).toEqual(usageOf(range(0, 10)));
});
