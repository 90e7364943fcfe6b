import type { Archive } from '@tidemark/archive';
import { counted } from '@tidemark/kernel/counted';
import { type JsonValue, parsePartitionName, parseStreamName, quoteJson, writeJson } from '@tidemark/wire';
import type { Call, Command } from '../kit/command.ts';
import { isUrl } from '../kit/place.ts';
import { complain, EXIT, flush, Problem, sayAll, sayRaw, usage, withProgress } from '../kit/terminal.ts';
import { csvCell } from '../reading/csv.ts';
import { Grid } from '../reading/grid.ts';
import { pointerTo } from '../reading/rows.ts';
import { jsonOf, loadDuckDb, type SqlResult, withViews } from './duckdb.ts';
import { type ParquetFooter, isFinished, miscount, readFooter, warnOf, withExport } from './files.ts';

export const sql: Command = {
  summary: 'query an exported folder with DuckDB',
  args: 'FOLDER QUERY',
  options: { csv: 'print CSV' },
  notes: [
    'Each table is a view. If tenants share a name, their views are named like "acme.calls". Examples:',
    "  tidemark sql lake 'DESCRIBE calls'",
    "  tidemark sql lake 'SELECT model, median(tokens) FROM calls GROUP BY model' --csv",
  ],
  run,
};

async function run(call: Call): Promise<void> {
  const [folder, query] = call.args;
  if (!folder || !query) throw usage("give a folder and a query, such as: tidemark sql lake 'SHOW TABLES'");
  if (call.json && call.flags.has('csv')) throw usage('give --csv or --json, not both');
  if (isUrl(folder)) throw usage('sql needs the path of a folder: copy the files there, as with aws s3 sync');
  const duckdb = loadDuckDb();
  await withExport(folder, undefined, async (place) => {
    await withViews(duckdb, folder, await viewsOf(place), async (connection) => {
      const result = await withProgress((report) => {
        report('running the query');
        return connection.run(query);
      });
      await print(call, result);
    });
  });
}

/** The files of each view. Footers say to which table a stream belongs; the names of folders prove nothing. */
async function viewsOf(place: Archive): Promise<Map<string, string[]>> {
  const streams: (ParquetFooter & { readonly paths: string[] })[] = [];
  for (const stream of (await place.folders()).filter((name) => name.includes('.'))) {
    const last = (await place.files(stream)).findLast(isFinished);
    if (last === undefined) continue;
    const footer = await readFooter(place, stream, last);
    // The first listing may have missed a file that was created during it.
    const files = (await place.files(stream)).filter((name) => isFinished(name) && name <= last);
    const problem = miscount(footer, files);
    if (problem) throw new Problem(`${problem}: put them back as they were, or run tidemark export again`);
    warnOf(footer);
    streams.push({ ...footer, paths: files.map((name) => `${stream}/${name}`) });
  }
  if (streams.length === 0) throw new Problem(`${place.where} has no events: run tidemark export`, EXIT.notFound);
  const nameOf = (table: string) => parseStreamName(table)?.table ?? table;
  const views = new Map<string, string[]>();
  for (const [table, parts] of Map.groupBy(streams, (footer) => footer.table)) {
    if (new Set(parts.map(({ columns }) => JSON.stringify(columns))).size > 1)
      throw new Problem(`the partitions of ${table} have different columns: export it to a new place`);
    const split = parts.flatMap(({ stream }) => parsePartitionName(stream)?.partitions ?? []);
    if (split.length < (split[0] ?? 0))
      complain(`${table} has files of ${split.length} of ${split[0]} partitions; the others are empty or not exported`);
    const isShared = streams.some(
      (footer) => footer.table !== table && nameOf(footer.table).toLowerCase() === nameOf(table).toLowerCase(),
    );
    const name = isShared ? table : nameOf(table);
    if ([...views.keys()].some((other) => other.toLowerCase() === name.toLowerCase()))
      throw new Problem(`SQL ignores case, so two tables are named ${name}: export them to separate places`);
    views.set(
      name,
      parts.flatMap(({ paths }) => paths),
    );
  }
  return views;
}

async function print({ json, flags }: Call, result: SqlResult): Promise<void> {
  const names = result.deduplicatedColumnNames();
  const grid = new Grid(process.stdout.isTTY ? process.stdout.columns || 80 : Infinity, 'total');
  // The quotes tell the empty text from null.
  const csvLine = (row: readonly JsonValue[]) => row.map((cell) => (cell === '' ? '""' : csvCell(cell))).join();
  const jsonLine = (row: readonly JsonValue[]) =>
    `{${row.map((cell, at) => `${quoteJson(names[at]!)}:${writeJson(cell)}`)}}`;
  if (flags.has('csv')) sayRaw([csvLine(names)], '\r\n');
  let count = 0;
  for await (const batch of result.yieldRows()) {
    const rows = batch.map((row) => row.map(jsonOf));
    if (json) sayAll(rows.map(jsonLine));
    else if (flags.has('csv')) sayRaw(rows.map(csvLine), '\r\n');
    else sayAll(grid.linesOf(rows.map((row) => new Map(row.map((cell, at) => [pointerTo(names[at]!), cell])))));
    if (!(await flush())) return;
    count += rows.length;
  }
  if (!json) complain(counted(count, 'row'));
}
