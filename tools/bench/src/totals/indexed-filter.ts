// A filter on an indexed field among 1,000,000 records, against the same among 10,000, on SQLite and on Postgres.
import { strict as assert } from 'node:assert';
import { startServices } from '@tidemark/tools-services';
import { FIRST_EPOCH, NOTHING_FOLDED, type ViewChange, type Views, parseWhere, NO_REVISIONS } from '@tidemark/views';
import { connectPostgresViews } from '@tidemark/views/postgres';
import pg from 'pg';
import { ViewsFile } from '../fold/views-file.ts';
import { median } from '../measure/median.ts';

const STREAM = '0.rides';
const KIND = 'rides';
const FEW = 10_000;
const PAGE = 50;
const BATCH = 2000;

/**
 * A member that every hundredth record shares, and one that only one record has. Each is asked for by the nth record's
 * value.
 */
const FILTERS = [
  { name: 'a page of one customer', where: (nth: number) => ({ customer: customerOf(nth) }), expected: pageOfCustomer },
  { name: 'one payment', where: (nth: number) => ({ '/payment/no': nth }), expected: (nth: number) => [idOf(nth)] },
];

export interface FilterTimes {
  /** Milliseconds for one filter, by store, filter and number of records. */
  readonly medians: ReadonlyMap<string, number>;
  /** The highest ratio of the time among many records to that among few. */
  readonly ratio: number;
}

export async function measureIndexedFilter(quick: boolean): Promise<FilterTimes> {
  const sizes = [FEW, quick ? 30_000 : 1_000_000];
  const files = [await ViewsFile.make(), await ViewsFile.make()];
  const { postgres, stop } = await startServices({ postgres: true });
  try {
    if (postgres.kind === 'absent') throw new Error(postgres.reason);
    const schemas = [await inSchema(postgres.endpoint, 'few'), await inSchema(postgres.endpoint, 'many')];
    const results = [
      ...(await compare(
        'SQLite',
        files.map(({ views }) => views),
        sizes,
      )),
      ...(await compare('Postgres', schemas, sizes)),
    ];
    for (const views of schemas) await views.close();
    return {
      medians: new Map(results.flatMap(({ medians }) => medians)),
      ratio: Math.max(...results.map(({ ratio }) => ratio)),
    };
  } finally {
    for (const file of files) await file.remove();
    await stop();
  }
}

async function inSchema(endpoint: string, name: string): Promise<Views> {
  const schema = `filters_${name}_${process.pid}`;
  const client = new pg.Client({ connectionString: endpoint });
  await client.connect();
  await client.query(`CREATE SCHEMA ${schema}`);
  await client.end();
  const url = new URL(endpoint);
  url.searchParams.set('options', `-c search_path=${schema}`);
  return connectPostgresViews({ url: url.href, warn() {} });
}

/** Asks the small and the large store in turn, for values from all over them, and checks each answer. */
async function compare(store: string, both: readonly Views[], sizes: readonly number[]) {
  for (const [which, views] of both.entries()) await fill(store, views, sizes[which]!);
  const results = [];
  for (const { name, where, expected } of FILTERS) {
    const times: number[][] = [[], []];
    for (let round = 0; round < 200; round++) {
      for (const [which, views] of both.entries()) {
        const nth = (round * 7919) % sizes[which]!;
        const conditions = parseWhere(JSON.stringify(where(nth)));
        const startMs = performance.now();
        const { documents } = await views.documents(STREAM, KIND, null, PAGE, undefined, conditions);
        times[which]!.push(performance.now() - startMs);
        assert.deepEqual(
          documents.map(({ id }) => id),
          expected(nth),
        );
      }
    }
    const [few, many] = times.map(median) as [number, number];
    const medians = [few, many].map((ms, which) => [`${store}, ${name} of ${sizes[which]} records`, ms] as const);
    results.push({ medians, ratio: many / few });
  }
  return results;
}

async function fill(store: string, views: Views, size: number): Promise<void> {
  await views.saveMark(STREAM, FIRST_EPOCH, NOTHING_FOLDED, 0, NO_REVISIONS);
  for (let from = 0; from < size; from += BATCH)
    await views.apply(
      STREAM,
      FIRST_EPOCH,
      Array.from({ length: BATCH }, (_, nth) => rideOf(from + nth)),
    );
  const indexes = ['customer', '/payment/no'].map((field) => ({ kind: KIND, field }));
  const startMs = performance.now();
  assert.equal(await views.setIndexes(indexes, new AbortController().signal), 'done');
  console.log(`${store} made two indexes of ${size} records in ${Math.round(performance.now() - startMs)} ms`);
}

function rideOf(nth: number): ViewChange {
  const seq = BigInt(nth + 1);
  const ride = { customer: customerOf(nth), minutes: nth % 90, payment: { no: nth, method: 'card' } };
  return {
    effect: 'register',
    kind: KIND,
    id: idOf(nth),
    field: 'body',
    shape: 'register',
    member: '',
    value: JSON.stringify(ride),
    rule: 'higher',
    version: { rank: 0n, lamport: seq, site: 0n, seq },
  };
}

const idOf = (nth: number): string => `R-${String(nth).padStart(7, '0')}`;
const customerOf = (nth: number): string => `customer ${nth % 100}`;

function pageOfCustomer(nth: number): string[] {
  return Array.from({ length: PAGE }, (_, place) => idOf(100 * place + (nth % 100)));
}
