import { serverTests } from '@tidemark/tools-services/testing';
import { STREAM, Scratch, change } from '../testing/postgres/scratch.ts';

const postgresTest = serverTests('postgres');

postgresTest('cells are stored unchanged, also if they contain the separator of columns', async ({ endpoint }) => {
  const scratch = await Scratch.make(endpoint);
  try {
    const views = await scratch.open();
    const ids = ['NULL', ' {"a\\",} ', 'Größe 😀\n', '\u001f', 'a\u001fb'];
    const batches = ids.map((id, nth) => [
      change(id, 2 * nth + 1, { value: JSON.stringify(id) }),
      change(`after-${nth}`, 2 * nth + 2),
    ]);
    for (const batch of batches) await views.apply(STREAM, 1, batch);
    const stored = await scratch.look('SELECT id, value FROM view_cells ORDER BY seq');
    expect(stored).toEqual(batches.flat().map(({ id, value }) => `${id} ${value}`));
  } finally {
    await scratch.remove();
  }
});
