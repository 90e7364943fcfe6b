/**
 * An import must keep the ids and the records that an earlier release made of a file. With another id a row would count
 * twice, and with another record it would fail.
 */
import type { Release } from '@tidemark/tools-services';
import { CallsSite } from '../partitions/job.ts';
import { buildRelease, current } from '../testing/release.ts';
import { buildServices } from '../testing/service-process.ts';

interface Export {
  readonly file: string;
  readonly lines: readonly string[];
  readonly options: readonly string[];
  /** The number of rows, and the sum of their costs as a query prints it. All rows belong to April 2026. */
  readonly count: number;
  readonly sum: string;
}

/** The word makes the costs a column of text, in which a total reads the amounts. */
const TEXTS: Export = {
  file: 'texts.csv',
  lines: [
    'id,account,date,cost',
    'a,007,2026-04-01,+5',
    'b,007,2026-04-02,.5',
    'c,007,2026-04-03,007',
    'd,008,2026-04-04T10:00:00Z,1.50',
    'e,008,2026-04-05 10:00:00,-2',
    'f,008,2026-04-06,1.250',
    'g,008,2026-04-07,Included',
    'h,,2026-04-08,',
  ],
  options: [],
  count: 8,
  sum: '13.250',
};
const NUMBERS: Export = {
  file: 'numbers.csv',
  lines: [
    'id,units,paid,date,cost',
    '1,3,true,4/1/2026,1.50',
    '2,,false,4/13/2026 2:05 PM,8e-07',
    '3,10,true,"April 30, 2026",-1',
    '4,1,true,2026-04-04,',
  ],
  options: ['--dates=mdy'],
  count: 4,
  sum: '0.5000008',
};
const COMMAS: Export = {
  file: 'commas.csv',
  lines: ['id;date;cost', 'a;01.04.2026;1,50', 'b;13.04.2026 14:05;1.250,25', 'c;30-Apr-26;1.250', 'd;4/4/26;'],
  options: ['--numbers=cost', '--decimal=comma', '--dates=dmy'],
  count: 4,
  sum: '2501.75',
};
const JSON_LINES: Export = {
  file: 'usage.ndjson',
  lines: [
    '{"id":"a","date":"2026-04-01","cost":1.50,"account":9007199254740993}',
    '{"id":"b","date":"2026/4/2","cost":8e-07,"tags":{"team":"Zo\\u00eb","price":"1,50"}}',
    '{"id":"c","date":"2026-04-03 9:15:00","cost":"+5"}',
    '{"id":"d","date":1775296800,"cost":".5"}',
    '{"id":"e","date":1775383200000,"cost":"007"}',
    '{ "cost": "1.50", "date": "2026-04-06T10:00:00+02:00", "id": "f" }',
    '{"id":"g","date":"2026-04-07","cost":"Included"}',
    '{"id":"h","date":"2026-04-08","cost":""}',
    '{"id":"i","date":"2026-04-09","cost":null}',
    '{"id":"j","date":"2026-04-10"}',
  ],
  options: ['--dates=ymd'],
  count: 10,
  sum: '15.5000008',
};

const IMPORTS = [
  { ...TEXTS, hasSchema: true },
  { ...TEXTS, hasSchema: false },
  { ...NUMBERS, hasSchema: true },
  { ...NUMBERS, hasSchema: false, options: [...NUMBERS.options, '--numbers=cost'] },
  { ...COMMAS, hasSchema: false },
  { ...JSON_LINES, hasSchema: true },
  { ...JSON_LINES, hasSchema: false },
]
  .flatMap((usage) => ['id', 'whole-row'].map((id) => ({ ...usage, id })))
  .map((usage, index) => ({ ...usage, table: `costs${index}` }));

/** Declares the tests for the files that a release has imported. */
export function testImportsOf(release: Release): void {
  let site: CallsSite;

  beforeAll(async () => {
    const [released] = await Promise.all([buildRelease(release), buildServices()]);
    site = await CallsSite.on('sqlite', undefined, released);
    for (const { file, lines, table, id, hasSchema } of IMPORTS) {
      site.write(file, `${lines.join('\n')}\n`);
      await site.tidemark('table', 'add', table, `--id=${id}`, ...(hasSchema ? [`--from=${file}`] : []));
      await site.tidemark('table', 'total', table, 'usage', '--every=month', '--time=date', '--sum=cost');
    }
    await site.start();
    for (const { file, table, options } of IMPORTS) await site.tidemark('ingest', file, `--table=${table}`, ...options);
    await site.switchTo(current);
  });
  afterAll(() => site?.remove());

  test.each(IMPORTS)(
    'OPS-5: a file that the release imported is all duplicates: $file, --id $id, schema: $hasSchema',
    async ({ file, table, options, count, sum }) => {
      const { code, stdout, stderr } = await site.run(
        'ingest',
        file,
        `--table=${table}`,
        ...options,
        '--wait',
        '--json',
      );
      expect({ code, stdout, stderr }).toEqual({ code: 0, stdout: expect.any(String), stderr: expect.any(String) });
      expect(JSON.parse(stdout)).toEqual({ stream: `0.${table}`, accepted: 0, duplicates: count, failed: 0 });

      const april = await fetch(`${site.urls.fold}/v1/streams/0.${table}/totals/usage?from=2026-04-01&to=2026-05-01`);
      expect(await april.text()).toContain(`"count":${count},"sum":{"cost":${sum}}`);
    },
  );
}
