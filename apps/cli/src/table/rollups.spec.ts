import { EXIT } from '../kit/terminal.ts';
import { createTableFolder, removeTableFolder, table } from '../testing/table-folder.ts';
import { readTable, type TablePlace, totalsIn, writeTable } from '../kit/table-files.ts';

const [MONTH, DAY, ALL] = ['usage--rollup-month', 'usage--rollup-day', 'usage--rollup-all'];
const BY_DAY = 'total calls usage --every day --time at --by customer';
const BY_HOUR = 'total calls usage --every hour --time at --by customer';
const usageBy = (every: string) => ({ by: [{ field: 'at', every }, 'customer'] });
const summaryBy = (every: string) => ({ by: [{ field: 'at', every }] });

let place: TablePlace;

beforeEach(() => {
  place = createTableFolder();
});
afterEach(() => removeTableFolder(place));

const totals = () => totalsIn(readTable(place));
const discard = (): unknown => JSON.parse(JSON.stringify(readTable(place).discard));
const has = expect.stringContaining;
const plainTotals = (length: number) => Object.fromEntries(Array.from({ length }, (_, nth) => [`t${nth}`, { by: [] }]));

test('a new total gets its rollups, and a change replaces them', async () => {
  expect(await table(BY_HOUR)).toMatchObject({ code: 0, stdout: has(`${MONTH}, ${DAY}, ${ALL}`) });
  expect(totals()).toEqual({
    usage: usageBy('hour'),
    [DAY]: usageBy('day'),
    [MONTH]: usageBy('month'),
    [ALL]: summaryBy('hour'),
  });
  await table(`${BY_DAY} --sum price`);
  const sum = ['price'];
  expect(totals()).toEqual({
    usage: { ...usageBy('day'), sum },
    [MONTH]: { ...usageBy('month'), sum },
    [ALL]: { ...summaryBy('day'), sum },
  });
  expect(discard()).toEqual({ revision: 2, kinds: [DAY] });
});

test.each([
  ['--arrival day', 'queries will use'],
  ['--zone Europe/Berlin --arrival month', 'queries will use'],
  ['--zone Europe/Berlin --arrival day', 'may still be read from usage itself'],
])('with %s, the command promises only what the rollup can do', async (options, promise) => {
  expect((await table(`${BY_DAY} ${options}`)).stdout).toContain(promise);
});

test('a removal takes the rollups along and confirms them, but no total that only looks like one', async () => {
  writeTable(place, { totals: { monthly: usageBy('month') } });
  await table(BY_HOUR);
  expect(await table('total calls usage --remove --yes')).toMatchObject({ code: 0, stdout: has(MONTH) });
  expect(Object.keys(totals())).toEqual(['monthly']);
  expect(discard()).toEqual({ revision: 2, kinds: ['usage', MONTH, DAY, ALL] });
});

test('a total with the name of a rollup is kept, unless table rollup is forced', async () => {
  const own = { by: ['model'] };
  writeTable(place, { totals: { [MONTH]: own } });
  expect((await table(BY_DAY)).stdout).toContain(`${MONTH} has another definition`);
  await table(`${BY_DAY} --sum price`);
  expect((await table('total calls usage --remove')).stdout).toContain(`${MONTH} stays`);
  await table(BY_DAY);
  expect(await table('rollup calls usage')).toMatchObject({ code: EXIT.failed, stderr: has('nothing was written') });
  expect(totals()[MONTH]).toEqual(own);
  await table('rollup calls usage --force');
  expect(totals()[MONTH]).toEqual(usageBy('month'));
});

test.each([
  ['the same options', ''],
  ['another own', ' --own customer=org'],
  ['its default zone', ' --zone UTC'],
])('an existing total gets no rollup from %s, which need no rebuild', async (_, more) => {
  writeTable(place, { totals: { usage: usageBy('day') } });
  expect((await table(BY_DAY + more)).stdout).toContain('tidemark table rollup calls usage adds it');
  expect(Object.keys(totals())).toEqual(['usage']);
});

test('a total that lacks only its summary gets it from table rollup, and not from its own definition', async () => {
  writeTable(place, { totals: { usage: usageBy('day'), [MONTH]: usageBy('month') } });
  expect((await table(BY_DAY)).stdout).toMatch(/has this total already.*tidemark table rollup calls usage adds it/s);
  expect(Object.keys(totals())).toEqual(['usage', MONTH]);
  expect((await table('rollup calls usage')).stdout).toContain(`added ${ALL}, revision 1`);
});

test('table rollup adds the rollups once, with all digits of a condition', async () => {
  await table(`${BY_HOUR} --where {"account":9007199254740993}`);
  const written = JSON.stringify(totals());
  expect(written.match(/9007199254740993/g)).toHaveLength(4);
  await table(`total calls ${MONTH} --remove`);
  await table(`total calls ${DAY} --remove`);
  await table(`total calls ${ALL} --remove`);
  const added = JSON.parse((await table('rollup calls usage --json')).stdout) as unknown;
  expect(added).toMatchObject({ total: 'usage', rollups: [MONTH, DAY, ALL], revision: 5, notes: [] });
  expect(await table('rollup calls usage')).toMatchObject({ code: 0, stdout: has('already') });
  expect(JSON.stringify([readTable(place).revision, totals()])).toBe(`[5,${written}]`);
});

test.each([
  ['plain', EXIT.usage, 'plain can have no rollups'],
  [DAY, EXIT.notFound, 'it has: plain, usage\n'],
])('table rollup refuses the total %s', async (name, code, why) => {
  await table('total calls plain');
  await table(BY_HOUR);
  expect(await table(`rollup calls ${name}`)).toMatchObject({ code, stderr: has(why) });
});

test('a table holds 16 totals of its user, which displace the summary first and the months last', async () => {
  writeTable(place, { totals: plainTotals(12) });
  await table(BY_HOUR);
  expect((await table('total calls first')).stdout).toContain(`${ALL} was removed to make room`);
  expect((await table('total calls a')).stdout).toContain(`${DAY} was removed to make room`);
  expect((await table('total calls b --every day')).stdout).toContain('no room for b--rollup-month');
  expect(Object.keys(totals())).toEqual([...Object.keys(plainTotals(12)), 'usage', 'first', 'a', 'b']);
  expect(await table('total calls c')).toMatchObject({ code: EXIT.usage, stderr: has('at most 16 totals') });
});

test('rollups give way to the limit of 16 KiB too', async () => {
  const where = `--where {"note":"${'x'.repeat(900)}"}`;
  const long = { by: [], where: { note: 'x'.repeat(900) } };
  const filler = { by: [], sum: Array.from({ length: 16 }, (_, nth) => `${nth}`.padEnd(200, 'x')) };
  writeTable(place, { totals: { a: filler, b: filler, c: filler, d: filler, long } });
  expect((await table(`${BY_HOUR} ${where}`)).stdout).toContain(`no room for ${DAY}`);
  expect(totals()).toHaveProperty([MONTH]);
  expect(await table(`total calls more ${where} --sum ${'y'.repeat(200)}`)).toMatchObject({ code: 0 });
  expect(Object.keys(totals())).toEqual(['a', 'b', 'c', 'd', 'long', 'usage', 'more']);
});

test('a name of 64 characters is still accepted, without a rollup', async () => {
  const name = 'n'.repeat(64);
  expect(await table(`total calls ${name} --every day`)).toMatchObject({ code: 0, stdout: has('too long') });
  expect(Object.keys(totals())).toEqual([name]);
});

test('table list names a total once', async () => {
  await table(BY_HOUR);
  expect(JSON.parse((await table('list --json')).stdout)).toMatchObject({ totals: ['usage'] });
});
