import { ScratchSchema, expectPlansToSurviveGrowth } from '@tidemark/driver/postgres/testing';
import { ManualTime, SeededRandom } from '@tidemark/kernel/testing';
import { serverTests } from '@tidemark/tools-services/testing';
import { connectPostgresDeduplicator } from './index.ts';

const postgresTest = serverTests('postgres');

const GROW = `
  INSERT INTO dedupe_ids (key, claim) SELECT md5(n::text)::uuid, n FROM generate_series(1, 5000) n;
  INSERT INTO dedupe_claims SELECT n, 1, 1, 'infinity', 'infinity' FROM generate_series(1, 5000) n`;

for (const statistics of ['missing', 'of empty tables'])
  postgresTest(`the plans of reserve and commit suit grown tables, with statistics ${statistics}`, async (postgres) => {
    const schema = await ScratchSchema.make(postgres.endpoint);
    const time = new ManualTime(1_790_000_000_000);
    const runtime = { clock: time, sleeper: time, random: new SeededRandom(1), warn: () => {} };
    const pool = { url: schema.url, poolMax: 1, acquireTimeoutMs: 30_000 };
    const store = await connectPostgresDeduplicator({ ...pool, ...runtime });
    let ids = 0;
    const pass = async (): Promise<void> => {
      for (const retentionMs of [0, 3_600_000]) {
        const claims = await store.reserve([{ tenant: 'acme', table: 'clicks', id: `${ids++}` }], 0, retentionMs);
        await store.commit(claims, retentionMs);
      }
    };
    try {
      for (const table of ['dedupe_ids', 'dedupe_claims']) {
        await schema.query(`ALTER TABLE ${table} SET (autovacuum_enabled = off)`);
        if (statistics !== 'missing') await schema.query(`VACUUM ANALYZE ${table}`);
      }
      await expectPlansToSurviveGrowth(3, pass, () => schema.query(GROW));
    } finally {
      await store.close();
      await schema.remove();
    }
  });
