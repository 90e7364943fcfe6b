import { FolderTables } from './folder-tables.ts';
import type { FileContent } from './settings-folder.ts';

const DENIED: FileContent = { kind: 'unreadable', problem: 'cannot be read (EACCES)' };
const text = (file: object): FileContent => ({ kind: 'text', text: JSON.stringify(file) });

/** `show` puts these files of tenant 0 into the folder, or removes the folder, and lets the tables look at it. */
function open() {
  let files: Record<string, FileContent> | null = {};
  const read = async () => {
    if (files === null) throw Object.assign(new Error('gone'), { code: 'ENOENT' });
    return new Map([['0', new Map(Object.entries(files))]]);
  };
  const log = { info: jest.fn(), error: jest.fn() };
  const tables = new FolderTables({ read, watch: () => ({ close: () => {} }) }, log);
  const changes: (readonly string[])[] = [];
  tables.watch((streams) => changes.push(streams));
  const show = (now: typeof files) => {
    files = now;
    return tables.look();
  };
  return { tables, changes, log, show };
}

test('the rules of a table are found by its stream, and watchers hear only of streams whose rules differ', async () => {
  const { tables, changes, show } = open();
  await show({ 'tables/a.json': text({ revision: 1 }), 'tables/b%2Ec.json': text({}) });
  expect([...tables.all().keys()]).toEqual(['0.a', '0.b%2Ec']);
  expect([tables.rulesOf('0.b%2Ec'), tables.rulesOf('notes')]).toMatchObject([{ table: 'b.c' }, null]);
  await show({ 'tables/a.json': text({ revision: 2 }), 'tables/b%2Ec.json': text({ require_id: true }) });
  await show({ 'tables/a.json': text({ revision: 2 }) });
  expect(changes).toEqual([['0.a', '0.b%2Ec'], ['0.a'], ['0.b%2Ec']]);
  expect([tables.rulesOf('0.a'), tables.rulesOf('0.b%2Ec')]).toMatchObject([{ revision: 2 }, null]);
});

test('the rules tell a table that needs no order from one that does not say', async () => {
  const { tables, show } = open();
  await show({
    'tables/a.json': text({ ordered: true }),
    'tables/b.json': text({ ordered: false }),
    'tables/c.json': text({}),
  });
  expect([...tables.all().values()].map(({ ordered }) => ordered)).toEqual([true, false, undefined]);
});

test('a bad file keeps the last valid rules, is logged once, and has no effect on other tables', async () => {
  const { tables, log, show } = open();
  await show({ 'tables/a.json': text({ revision: 1 }) });
  const files = { 'tables/a.json': text({ revison: 2 }), 'tables/b.json': DENIED, 'tables/c.json': text({}) };
  await show(files);
  await show(files);
  const rules = ['0.a', '0.b', '0.c'].map((stream) => tables.rulesOf(stream));
  expect(rules).toMatchObject([{ revision: 1 }, 'invalid', { table: 'c' }]);
  expect(tables.problems()).toEqual([
    '0/tables/a.json: revison: unknown field',
    '0/tables/b.json: cannot be read (EACCES)',
  ]);
  expect(log.error).toHaveBeenCalledTimes(1);
});

test('tables keep their rules while the folder or that of their tenant cannot be read', async () => {
  const { tables, changes, show } = open();
  await show({ 'tables/a.json': text({ revision: 1 }) });
  await show(null);
  expect(tables.problems()).toEqual(['the folder: cannot be read (ENOENT)']);
  await show({ '.': DENIED });
  expect(tables.problems()).toEqual(['0/.: cannot be read (EACCES)']);
  expect([tables.rulesOf('0.a'), tables.rulesOf('0.b'), tables.rulesOf('1.b')]).toMatchObject([
    { revision: 1 },
    'invalid',
    null,
  ]);
  await show({ 'tables/a.json': text({ revision: 1 }) });
  expect([tables.problems(), tables.rulesOf('0.b'), changes]).toEqual([[], null, [['0.a']]]);
});

test('the log has the revision and the number of voids of each changed table', async () => {
  const { log, show } = open();
  const totals = { all: { by: ['user'] } };
  const entry = { where: { user: 'u3' }, arrived_to: '2026-01-01T00:00:00Z', reason: 'a bug' };
  await show({ 'tables/a.json': text({ totals, revision: 1, void: [entry] }), 'tables/b.json': text({}) });
  await show({ 'tables/a.json': text({ totals, revision: 2 }) });
  expect(log.info.mock.calls.filter(([fields]) => 'stream' in fields)).toEqual([
    [{ stream: '0.a', revision: 1, voids: 1 }, 'table rules in use'],
    [{ stream: '0.a', revision: 2, voids: 0 }, 'table rules in use'],
    [{ stream: '0.b' }, 'table rules removed'],
  ]);
});
