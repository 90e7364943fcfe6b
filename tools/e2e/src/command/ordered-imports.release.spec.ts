// Follows the advice of each refusal of an import into an ordered table, through to the state.
import { buildServices } from '../testing/service-process.ts';
import { VendorSite } from './vendor-site.ts';

jest.setTimeout(300_000);

const like = expect.stringMatching;
const TYPES = { type: { enum: ['placed', 'paid', 'shipped'] } };
const BY_DAY = { revision: 1, totals: { usage: { by: [{ field: 'time', every: 'day' }] } } };
const TABLES = {
  corrected: { ordered: true, schema: { properties: TYPES } },
  newest: { ordered: true, ...BY_DAY },
  plain: { ordered: false },
  typed: { ordered: true, schema: { properties: { amount: { anyOf: [{ type: 'number' }, {}] } } } },
};
const MODULE = `export default {
  projections: ${JSON.stringify(Object.keys(TABLES))}.map((table) => ({
    kind: table + '_state', table, revision: 1,
    key: () => 'order',
    fold: (state, { data }) => ({ value: data.type ?? (state?.value ?? 0) + data.amount }),
  })),
};`;

let site: VendorSite;
beforeAll(async () => {
  await buildServices();
  site = await VendorSite.create();
  for (const [name, table] of Object.entries(TABLES)) site.saveTable(name, table);
  site.set({ FOLD_REDUCERS: site.write('orders.mjs', MODULE) });
  await site.start();
});
afterAll(() => site.remove());

function importInto(table: string, content: string, options = ''): ReturnType<VendorSite['command']> {
  site.write('events.csv', content);
  return site.command(`ingest events.csv --table ${table} ${options}`.trim());
}

const stateOf = (table: string): Promise<string> => site.succeed(`documents 0.${table} ${table}_state --wait`);

test('a corrected row is folded in its place', async () => {
  const content = 'event_id,type\ne1,placed\ne2,Paid\ne3,shipped\n';
  expect(await importInto('corrected', content)).toMatchObject({ code: 1, stderr: like(/correct the files first/) });
  expect(await importInto('corrected', content.replace('Paid', 'paid'))).toMatchObject({ code: 0 });
  expect(await stateOf('corrected')).toContain('"value":"shipped"');
});

test('a file that begins with the newest event is refused, and --replace erases nothing for it', async () => {
  const rows = ['e1,placed,2026-03-01\n', 'e2,paid,2026-03-02\n', 'e3,shipped,2026-03-03\n'];
  const backwards = `event_id,type,time\n${rows.toReversed().join('')}`;
  expect(await importInto('newest', backwards)).toMatchObject({ code: 1, stderr: like(/put the oldest record first/) });
  expect(await importInto('newest', `event_id,type,time\n${rows.join('')}`)).toMatchObject({ code: 0 });
  const stderr = like(/runs backwards.*\nnothing was erased/);
  expect(await importInto('newest', backwards, '--replace --yes')).toMatchObject({ code: 1, stderr });
  expect(await stateOf('newest')).toContain('"value":"shipped"');
});

test.each([
  ['plain', 'event_id,amount\ne1,30\ne2,5\n', '--numbers amount', 35],
  ['typed', 'event_id;amount\ne1;5\ne2;1250,50\n', '--decimal comma', 1255.5],
])(
  'the amounts of the table %s are added with the option that the refusal names',
  async (table, content, option, sum) => {
    expect(await importInto(table, content)).toMatchObject({ code: 1, stderr: like(option) });
    expect(await importInto(table, content, option)).toMatchObject({ code: 0 });
    expect(await stateOf(table)).toContain(`"value":${sum}}`);
  },
);
