import { strict as assert } from 'node:assert';
import { connectPostgres } from '@tidemark/op-store/postgres';
import { anOp } from '@tidemark/op-store/testing';
import { clock, random, sleeper } from '../fold/world.ts';
import { figure, printMarkdown } from '../measure/report.ts';
import { connect, Database } from './database.ts';
import type { Run } from './figures.ts';

const COUNTED_APPENDS = 50;

/** The pages that an append reads, early and late in a snapshot such as that of pg_dump. */
export async function snapshot({ postgres, figures, isQuick }: Run): Promise<void> {
  const database = await Database.make(postgres, 'snapshot');
  const { opStore } = await connectPostgres({ url: database.url, clock, random, sleeper, warn: console.error });
  let appends = 0;
  const appendUpTo = async (last: number): Promise<void> => {
    while (appends < last) await opStore.append('s', [anOp({ opId: `op-${++appends}` })]);
  };
  const pagesAfter = async (earlier: number): Promise<number> => {
    await appendUpTo(earlier);
    const before = await database.pages();
    await appendUpTo(earlier + COUNTED_APPENDS);
    return ((await database.pages()) - before) / COUNTED_APPENDS;
  };
  // In an empty log each index is a single page, and would gain a level also without the snapshot.
  await opStore.append(
    'other',
    Array.from({ length: 1000 }, (_, nth) => anOp({ opId: `other-${nth}` })),
  );
  const dump = await connect(database.url);
  await dump.query('BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM stream_ops');
  const late = isQuick ? 1000 : 10_000;
  const [few, many] = [await pagesAfter(100), await pagesAfter(late)];
  assert.deepEqual(await opStore.describe('s'), { head: BigInt(appends), burned: 0n });
  assert.equal((await dump.query('SELECT FROM stream_ops')).rowCount, 1000);
  await Promise.all([dump.end(), opStore.close(), database.close()]);

  const rows = [
    ['After 100 appends', figure(few)],
    [`After ${figure(late)} appends`, figure(many)],
  ];
  printMarkdown(['Beside an open snapshot', 'Pages that an append reads'], rows);
  figures.add(`Pages of an append beside a snapshot, after ${figure(late)} appends / after 100`, many / few);
}
