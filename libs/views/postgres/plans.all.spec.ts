import { expectPlansToSurviveGrowth } from '@tidemark/driver/postgres/testing';
import { serverTests } from '@tidemark/tools-services/testing';
import { NOTHING_FOLDED } from '../port.ts';
import { STREAM, Scratch, change } from '../testing/postgres/scratch.ts';

const postgresTest = serverTests('postgres');

const GROW = `
  INSERT INTO view_cells
  SELECT stream, epoch, kind, md5(n::text), field, member, shape, rank, lamport, site, seq, value
  FROM view_cells, generate_series(1, 10000) n;
  INSERT INTO view_marks
  SELECT n, epoch, role, version, folded_through, floor, ahead, holes, skipped, revisions
  FROM view_marks, generate_series(1, 5000) n`;

for (const statistics of ['missing', 'of empty tables'])
  postgresTest(
    `the kept plans of a fold suit grown tables, with statistics ${statistics}`,
    async ({ endpoint }) => {
      const scratch = await Scratch.make(endpoint);
      try {
        const views = await scratch.open({ poolMax: 1 });
        const client = await scratch.client();
        for (const table of ['view_cells', 'view_marks']) {
          await client.query(`ALTER TABLE ${table} SET (autovacuum_enabled = false)`);
          if (statistics !== 'missing') await client.query(`VACUUM ANALYZE ${table}`);
        }
        await views.saveMark(STREAM, 1, NOTHING_FOLDED, 0, new Map());
        const fold = async (): Promise<void> => {
          const { version } = (await views.mark(STREAM))!;
          const written = change('z', version);
          expect(await views.build(STREAM)).toBeNull();
          await views.apply(STREAM, 1, [written]);
          await views.apply(STREAM, 1, [{ ...written, rule: 'lower' }]);
          expect((await views.registers(STREAM, 1, written.kind, written.field, ['y', 'z'])).size).toBe(1);
          expect(await views.saveMark(STREAM, 1, NOTHING_FOLDED, version, new Map())).toBe('saved');
        };
        await expectPlansToSurviveGrowth(6, fold, () => client.query(GROW));
      } finally {
        await scratch.remove();
      }
    },
    60_000,
  );
