/** A log that was copied without its triggers or indexes, and the manual's steps to repair it. */
import path from 'node:path';
import { until } from '@tidemark/kernel/testing';
import { NINTH_RELEASE, run } from '@tidemark/tools-services';
import { promote, standbyTests } from '@tidemark/tools-services/testing';
import { query } from '../testing/postgres-address.ts';
import { buildRelease, current } from '../testing/release.ts';
import { buildServices } from '../testing/service-process.ts';
import { StandbySite } from './standby-site.ts';

const standbyTest = standbyTests();

jest.setTimeout(240_000);
beforeAll(buildServices);

const INVOICE = 'invoice calls usage invoices --by customer --month 2026-03 --first --json'.split(' ');

async function expectExactInvoice(site: StandbySite, restores: number): Promise<void> {
  const printed = await site.tidemark(...INVOICE, '--accept', `restores=${restores}`);
  expect(JSON.parse(printed)).toMatchObject({ count: site.sent });
}

async function repairByManual(url: string, intactUrl: string): Promise<void> {
  const script = path.join(current, 'docs/examples/restore-triggers.sh');
  const [{ setting: programs }] = (await query(url, `SELECT setting FROM pg_config WHERE name = 'BINDIR'`)).rows;
  await run('/bin/sh', [script], { env: { PATH: programs, DATABASE_URL: url, INTACT_URL: intactUrl } });
}

standbyTest('a restore and a relay name what the log lacks, and work once it is repaired', async (...servers) => {
  await using intact = await StandbySite.create(...servers);
  await using site = await StandbySite.create(...servers);
  await Promise.all([site.start(), intact.start()]);
  await site.send(20);
  await site.untilCounted();
  await site.stop();
  for (const [damage, cause] of [
    ['DROP TRIGGER check_lifetime ON stream_ops', 'check_lifetime'],
    ['DROP TRIGGER note_changed_streams ON stream_ops', 'note_changed_streams'],
    ['DROP FUNCTION check_lifetime CASCADE', 'check_lifetime'],
    ['DROP INDEX stream_ops_key', '(stream_id, seq)'],
    ['DROP INDEX stream_ops_op_id', '(stream_id, op_id)'],
    ['ALTER TABLE stream_ops DISABLE TRIGGER check_lifetime', 'check_lifetime'],
    ['ALTER TABLE stream_ops DISABLE TRIGGER note_changed_streams', 'note_changed_streams'],
    ['ALTER TABLE stream_ops DISABLE TRIGGER USER', 'check_lifetime'],
  ] as const) {
    await query(site.primary, damage);
    await expect(site.tidemark('restore', '--in-place')).rejects.toThrow(cause);
    await expect(site.start(['relay'])).rejects.toThrow(cause);
    await repairByManual(site.primary, intact.primary);
  }
  await site.tidemark('restore', '--in-place');
  await site.start();
  await site.send(20);
  await expectExactInvoice(site, 1);
});

standbyTest('the manual repairs the uncounted and doubled ops that an earlier release has left', async (...servers) => {
  await using intact = await StandbySite.create(...servers);
  await using site = await StandbySite.create(...servers);
  site.build = await buildRelease(NINTH_RELEASE);
  await Promise.all([site.start(), intact.start()]);
  await site.send(20);
  await site.untilCounted();
  await site.stop();
  await query(
    site.primary,
    'DROP INDEX stream_ops_key, stream_ops_op_id',
    'CREATE TEMP TABLE repeats AS TABLE stream_ops',
    'UPDATE repeats SET seq = seq + (SELECT max(seq) FROM stream_ops WHERE stream_id = repeats.stream_id)',
    'INSERT INTO stream_ops TABLE repeats',
    'DROP TRIGGER check_lifetime ON stream_ops',
    'DROP TRIGGER note_changed_streams ON stream_ops',
  );
  site.set({ RELAY_RESTORED: 'once' });
  await site.start();
  const doubled = await site.tidemark('query', 'calls', 'usage', '--wait', '--json');
  expect(JSON.parse(doubled)).toMatchObject({ count: 40 });
  await site.send(100);
  await site.get('relay', '/v1/intake?wait=10');
  await site.stop();

  // A load that is started twice copies each row twice.
  await query(site.primary, 'INSERT INTO stream_ops TABLE stream_ops');
  site.build = current;
  await repairByManual(site.primary, intact.primary);
  await site.tidemark('restore', '--in-place');
  await site.start();
  await site.tidemark('fold', 'rebuild', '--all');
  await expectExactInvoice(site, 2);
  await site.tidemark('log', 'verify', '--views');
});

standbyTest("the manual's repair also marks the repeat of an op that retention has cut", async (...servers) => {
  await using site = await StandbySite.create(...servers);
  await site.start();
  await site.send(20);
  await site.untilCounted();
  await site.stop();
  const { rows } = await query(site.primary, 'SELECT stream_id, seq, op_id FROM stream_ops ORDER BY seq DESC LIMIT 1');
  const [{ stream_id, seq, op_id }] = rows;
  await query(
    site.primary,
    `INSERT INTO stream_lifetimes (stream_id) VALUES ('${stream_id}') ON CONFLICT DO NOTHING`,
    `INSERT INTO cut_ops SELECT number, 0, '${op_id}' FROM stream_lifetimes WHERE stream_id = '${stream_id}'`,
  );
  await repairByManual(site.primary, site.primary);
  const marked = await query(site.primary, `SELECT stream_id, seq FROM stream_ops WHERE domain = 'duplicate'`);
  expect(marked.rows).toEqual([{ stream_id, seq }]);
});

// This test is the last, because it promotes the standby.
standbyTest('LIF-12: after a switch without a restart, events wait until the triggers are back', async (...servers) => {
  await using site = await StandbySite.create(...servers);
  site.set({ DATABASE_URL: site.address.url });
  await site.start();
  await site.send(20);
  await site.untilCounted();
  await site.pauseStandby();
  await promote(site.standby);
  await query(site.standby, 'ALTER TABLE stream_ops DISABLE TRIGGER USER');
  const countOps = async () => (await query(site.standby, 'SELECT FROM stream_ops')).rowCount;
  const copied = await countOps();
  site.address.leadTo(site.standby);
  await site.send(20);
  await until(() => site.service('relay').warnings().join().includes('check_lifetime'));
  expect(await site.statusOf('relay', '/readyz')).toBe(503);
  await expect(site.tidemark(...INVOICE, '--accept', 'restores=1')).rejects.toThrow(/queue/);
  expect(await countOps()).toBe(copied);

  await query(site.standby, 'ALTER TABLE stream_ops ENABLE TRIGGER USER');
  await site.untilCounted();
  await expectExactInvoice(site, 1);
});
