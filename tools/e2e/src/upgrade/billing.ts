/** Builds take turns on one table, with its packs, partitions, totals and exported folder. */
import { hash } from 'node:crypto';
import { globSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { packedOpsIn } from '@tidemark/op-store/sqlite/testing';
import { duckDbEnv } from '../export/export-site.ts';
import { type CallsSite, calls } from '../partitions/job.ts';

/** Enough for a pack in each partition. */
const BATCH_CALLS = 90;
const STREAMS = ['0.calls', '0.calls~1of2', '0.calls~2of2'];
const USAGE = { by: ['customer', { field: 'time', every: 'day' }], sum: ['seconds', 'price'], latest: ['seconds'] };

/** What the first build has stored, which no later one may rewrite. */
interface Stored {
  readonly epochs: readonly number[];
  readonly files: Record<string, string>;
}

/** The table `calls` of a deployment, and the events that were sent to it. */
export class BilledTable {
  readonly #site: CallsSite;
  #sent = 0;
  #stored: Stored | null = null;

  /** The site's build fills the table before and after a split, and exports it. `more` goes into the table's file. */
  static async fill(site: CallsSite, more: object = {}): Promise<BilledTable> {
    const table = new BilledTable(site);
    const file = { totals: { usage: USAGE }, ...more };
    site.set(await duckDbEnv(site.folder));
    site.writeTable(file);
    await site.start();
    await table.sendBatch();
    await site.stop(['ingest']);
    site.writeTable({ ...file, partitions: 2 });
    await site.start(['ingest']);
    await table.sendBatch();
    await table.expectInvoice();
    await site.tidemark('export', 'calls', 'lake');
    table.#stored = await table.#readStored();
    if (site.env.RELAY_STORE === 'sqlite')
      expect(packedOpsIn(path.join(site.folder, 'data/relay.sqlite'))).toBeGreaterThan(BATCH_CALLS);
    return table;
  }

  private constructor(site: CallsSite) {
    this.#site = site;
  }

  /** Sends all earlier calls again, and new ones. Returns how many ingest took for new. */
  async sendBatch(): Promise<number> {
    this.#sent += BATCH_CALLS;
    const { duplicates, failed } = await this.#site.send(pricedCalls(this.#sent));
    expect(failed).toBe(0);
    return this.#sent - duplicates;
  }

  /** Another build takes over while calls wait in the partitions' queues, and continues everything. */
  async handOverTo(build: string): Promise<void> {
    await this.#site.stop(['relay']);
    await this.sendBatch();
    await this.#site.switchTo(build);
    expect(await this.sendBatch()).toBe(BATCH_CALLS);
    await this.expectInvoice();
    await this.expectExport();
    await this.#expectOneSchema();
    // A rebuild or a new export would hide what this build cannot read.
    expect(await this.#readStored()).toMatchObject(this.#stored!);
    await this.#site.tidemark('log', 'verify', '--views');
  }

  async expectInvoice(): Promise<void> {
    const printed = await this.#site.tidemark('query', 'calls', 'usage', '--by', 'customer', '--wait', '--json');
    const groups = [...Map.groupBy(pricedCalls(this.#sent), ({ customer }) => customer)];
    const expected = groups.map(([customer, own]) => {
      const seconds = own.reduce((sum, call) => sum + call.seconds, 0);
      return {
        customer,
        count: own.length,
        sum: { seconds, price: seconds / 4 },
        latest: { seconds: own.at(-1)!.seconds },
      };
    });
    expect(rowsOf(printed)).toEqual(expected);
  }

  /** Continues the export, which must then have each call once, in the folders that it had. */
  async expectExport(): Promise<void> {
    await this.#site.tidemark('export', 'calls', 'lake');
    const columns = "_record->>'event_id' AS event_id, customer, seconds::INT AS seconds, price::DOUBLE AS price";
    const query = `SELECT ${columns}, strftime(time, '%Y-%m-%dT%H:%M:%S.%gZ') AS time FROM calls ORDER BY 3`;
    expect(rowsOf(await this.#site.tidemark('sql', 'lake', query, '--json'))).toEqual(pricedCalls(this.#sent));
    const foldersOf = (files: readonly string[]) => new Set(files.map((file) => path.dirname(file)));
    expect(foldersOf(this.#files())).toEqual(foldersOf(Object.keys(this.#stored!.files)));
  }

  /** All exported files have the same columns and types, whichever build wrote them. */
  async #expectOneSchema(): Promise<void> {
    const column = 'name, type, scale, precision, logical_type';
    const schemas = `parquet_schema('${this.#site.folder}/lake/**/*.parquet')`;
    const query = `SELECT DISTINCT count(*)::INT AS files FROM ${schemas} GROUP BY ${column}`;
    expect(rowsOf(await this.#site.tidemark('sql', 'lake', query, '--json'))).toEqual([
      { files: this.#files().length },
    ]);
  }

  async #readStored(): Promise<Stored> {
    const markOf = (stream: string) =>
      this.#site.get<{ epoch: number }>('fold-worker', `/v1/streams/${stream}/watermark`);
    const marks = await Promise.all(STREAMS.map(markOf));
    const files = this.#files().map((file) => [file, hash('sha256', readFileSync(file))]);
    return { epochs: marks.map(({ epoch }) => epoch), files: Object.fromEntries(files) };
  }

  #files(): string[] {
    const lake = path.join(this.#site.folder, 'lake');
    return globSync('**/*.parquet', { cwd: lake }).map((file) => path.join(lake, file));
  }
}

/** One call an hour. Prices are quarters, which add up exactly as doubles. */
const pricedCalls = (count: number) =>
  calls(0, count).map((call) => ({
    ...call,
    price: call.seconds / 4,
    time: new Date(Date.UTC(2026, 2, 1, call.seconds)).toISOString(),
  }));

const rowsOf = (printed: string): unknown[] =>
  printed
    .trim()
    .split('\n')
    .map((line) => JSON.parse(line));
