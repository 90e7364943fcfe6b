import { randomBytes } from 'node:crypto';
import { chmodSync } from 'node:fs';
import type { OpStore } from '../index.ts';
import { anOp, readAll } from '../testing/index.ts';
import { SmallDisk, serverTests, skipped } from '@tidemark/tools-services/testing';
import { Scratch } from '../testing/postgres/scratch.ts';

/** Nothing that the server could make small. */
const large = (opId: string) => anOp({ opId, value: randomBytes(150_000).toString('base64') });

/** Appends until one is refused; returns how many were stored, and the refusal. */
async function fill(opStore: OpStore, name: string): Promise<{ readonly stored: number; readonly fault: unknown }> {
  for (let stored = 0; ; stored++) {
    try {
      await opStore.append('s', [large(`${name}-${stored}`)]);
    } catch (fault) {
      return { stored, fault };
    }
  }
}

async function seqsOf(opStore: OpStore): Promise<bigint[]> {
  return (await readAll(opStore, 's', 1000)).map(({ seq }) => seq);
}

const dense = (count: number) => Array.from({ length: count }, (_, i) => BigInt(i + 1));

const FULL = { code: 'disk_full', outcome: 'not-done' };

const postgresTest = serverTests('postgres');

let small: SmallDisk | null = null;
// After the server has been stopped.
afterAll(() => small?.remove());

const DATA =
  'OPS-6: with a full disk under the tables appends are not done, reads work, nothing is lost, and with space again writes work';
postgresTest(
  DATA,
  async (postgres) => {
    small = SmallDisk.mount(DATA, 24);
    if (small === null) return;
    const disk = small;
    const scratch = await new Scratch(postgres.endpoint).make();
    const admin = await scratch.client();
    await admin.query(`CREATE TABLESPACE ${scratch.name} LOCATION '${disk.folder}'`);
    const url = new URL(scratch.url);
    url.searchParams.set('options', `${url.searchParams.get('options')} -c default_tablespace=${scratch.name}`);
    disk.fill(8);
    const { opStore } = await scratch.open({ url: url.href });
    const before = await fill(opStore, 'before');
    expect(before.fault).toMatchObject(FULL);
    expect(before.stored).toBeGreaterThan(10);
    for (let i = 0; i < 20; i++) await expect(opStore.append('s', [large('more')])).rejects.toMatchObject(FULL);
    expect(await seqsOf(opStore)).toEqual(dense(before.stored));
    disk.free();
    const after = await fill(opStore, 'after');
    expect(after.fault).toMatchObject(FULL);
    expect(after.stored).toBeGreaterThan(10);
    expect(await seqsOf(opStore)).toEqual(dense(before.stored + after.stored));
    await opStore.close();
    await admin.query(`DROP SCHEMA ${scratch.name} CASCADE; CREATE SCHEMA ${scratch.name}`);
    await admin.query(`DROP TABLESPACE ${scratch.name}`);
    await scratch.remove();
  },
  300_000,
);

const LOG =
  'OPS-6, RLY-6: a full disk under the whole server loses nothing that was answered, however the server ends, and with space again writes work';
let disk: SmallDisk | null;
const onSmallDisk = serverTests('postgres', () => {
  disk = SmallDisk.mount(LOG, 160);
  if (disk === null) return {};
  chmodSync(disk.folder, 0o755);
  return { folder: disk.folder };
});
afterAll(() => disk?.remove());

onSmallDisk(
  LOG,
  async (postgres) => {
    if (disk === null) return skipped(LOG, 'no right to mount a small disk');
    const scratch = await new Scratch(postgres.endpoint).make();
    const { opStore } = await scratch.open();
    disk.fill(60);
    const answered = new Map<string, bigint>();
    for (let i = 0, refused = 0; refused < 50; i++) {
      const op = large(`op-${i}`);
      await opStore.append('s', [op]).then(
        ([outcome]) => answered.set(op.opId, outcome?.seq as bigint),
        (fault) => {
          refused += 1;
          expect(['disk_full', 'unavailable', 'unknown_outcome']).toContain(fault.code);
        },
      );
    }
    expect(answered.size).toBeGreaterThan(10);
    disk.free();
    await postgres.server.crash();
    await postgres.server.restart();
    const { opStore: again } = await scratch.open();
    const stored = await readAll(again, 's', 1000);
    expect(stored.map(({ seq }) => seq)).toEqual(dense(stored.length));
    const seqs = new Map(stored.map(({ seq, op }) => [op.opId, seq]));
    for (const [opId, seq] of answered) expect([opId, seqs.get(opId)]).toEqual([opId, seq]);
    expect(await again.append('s', [large('after')])).toEqual([{ kind: 'stored', seq: BigInt(stored.length + 1) }]);
    await scratch.remove();
  },
  300_000,
);
