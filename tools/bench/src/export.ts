// `tidemark export` through a relay, beside a fold of the same events, and its memory at ten times as many.
//   node tools/bench/src/export.ts [--quick]
import { strict as assert } from 'node:assert';
import { execFile } from 'node:child_process';
import { hash } from 'node:crypto';
import { mkdirSync, mkdtempSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { promisify } from 'node:util';
import { connectSqlite } from '@tidemark/op-store/sqlite';
import { ViewsFile } from './fold/views-file.ts';
import { clock, sleeper } from './fold/world.ts';
import { IdleProcess } from './idle/idle-process.ts';
import { figure, machineLine, printJson, printMarkdown } from './measure/report.ts';
import { STREAM, rideFolder, rideOf, rideOp, totalsBy } from './totals/rides.ts';

const COLUMNS = 'ride_no:text,station:text,customer:text,started_at:time,minutes:integer,fare:decimal,paid:boolean';
/** maxRSS would include the memory of this process at the fork. */
const PRINT_USAGE = `import { readFileSync } from 'node:fs';
  process.on('exit', () => console.error(readFileSync('/proc/self/status', 'utf8'), 'cpu', process.cpuUsage().user))`;

const root = path.resolve(import.meta.dirname, '../../..');
const folder = mkdtempSync(path.join(tmpdir(), 'tidemark-bench-export-'));
const file = path.join(folder, 'relay.sqlite');
const sent = { events: 0, jsonBytes: 0, cents: 0 };

/** Op ids are hashes, as those of ingest are, because they do not compress. */
async function fill(events: number): Promise<void> {
  const { opStore } = await connectSqlite({ file, clock, sleeper });
  const idOf = (nth: number) => hash('md5', String(nth));
  while (sent.events < events) {
    const wallClock = new Date().toISOString();
    const ops = Array.from({ length: 10_000 }, () => {
      const op = { ...rideOp(++sent.events), opId: idOf(sent.events), wallClock };
      sent.jsonBytes += op.value!.length;
      sent.cents += Math.round(100 * rideOf(sent.events).fare);
      return op;
    });
    await opStore.append(STREAM, ops);
  }
  await opStore.close();
}

async function fold(): Promise<{ ms: number; cpuMs: number }> {
  const [{ opStore }, views] = [await connectSqlite({ file, clock, sleeper }), await ViewsFile.make()];
  try {
    const before = process.cpuUsage();
    const ms = await rideFolder(opStore, views.views, totalsBy('station'))(sent.events);
    return { ms, cpuMs: process.cpuUsage(before).user / 1000 };
  } finally {
    await Promise.all([opStore.close(), views.remove()]);
  }
}

/** The time includes the start of the command. */
async function exportAll(ingest: IdleProcess) {
  const lake = path.join(folder, `lake-${sent.events}`);
  const relay = await IdleProcess.relay({ RELAY_SQLITE_FILE: file });
  const command = [
    `--import=data:text/javascript,${encodeURIComponent(PRINT_USAGE)}`,
    path.join(root, 'tools/launcher/tidemark.mjs'),
  ];
  const args = ['export', 'rides', lake, '--columns', COLUMNS, '--relay', relay.url, '--ingest', ingest.url];
  const startMs = performance.now();
  const running = promisify(execFile)(process.execPath, [...command, ...args], { cwd: folder });
  const { stderr, ms } = await running
    .then((ended) => ({ ...ended, ms: performance.now() - startMs }))
    .finally(() => relay.stop());
  const files = readdirSync(path.join(lake, STREAM)).map((name) => path.join(lake, STREAM, name));
  await verify(path.join(lake, STREAM, '*.parquet'));
  const share = files.reduce((sum, name) => sum + statSync(name).size, 0) / sent.jsonBytes;
  const [, peakKb, cpuUs] = /VmHWM:\s+(\d+)[^]*cpu (\d+)/.exec(stderr)!.map(Number);
  return { name: `export of ${figure(sent.events)}`, ms, cpuMs: cpuUs! / 1000, share, peakMb: peakKb! / 1024 };
}

async function verify(pattern: string): Promise<void> {
  const { installOnDemand } = await import(path.join(root, 'tools/launcher/install.mjs'));
  const connection = await (await installOnDemand('@duckdb/node-api', [])).DuckDBConnection.create();
  const sql = 'SELECT count(*), count(DISTINCT ride_no), (100 * sum(fare))::BIGINT FROM read_parquet($1)';
  assert.deepEqual((await connection.runAndReadAll(sql, [pattern])).getRows(), [
    [sent.events, sent.events, sent.cents].map(BigInt),
  ]);
  connection.closeSync();
}

console.log(machineLine());
mkdirSync(path.join(folder, 'tables/0/tables'), { recursive: true });
writeFileSync(path.join(folder, 'tables/0/tables/rides.json'), '{}');
await (await import(path.join(root, 'tools/launcher/bundle.mjs'))).bundle('apps/ingest');
const ingest = await IdleProcess.start(path.join(root, 'dist/apps/ingest/main.js'), {
  TIDEMARK_TABLES_DIR: path.join(folder, 'tables'),
});
try {
  await fill(300_000);
  const [folded, first] = [await fold(), await exportAll(ingest)];
  console.log(`export: ${figure(first.ms / folded.ms)} x the time of the fold, at most ${figure(first.peakMb)} MB`);
  const runs = [first];
  if (!process.argv.includes('--quick')) runs.push(await fill(3_000_000).then(() => exportAll(ingest)));
  printMarkdown(
    ['Events', 'ms', 'User CPU, ms', 'Share of the JSON bytes', 'Peak MB'],
    [
      ['fold of 300,000', figure(folded.ms), figure(folded.cpuMs), '', ''],
      ...runs.map(({ name, ms, cpuMs, share, peakMb }) => [name, ...[ms, cpuMs, share, peakMb].map(figure)]),
    ],
  );
  printJson(
    'export',
    new Map([['fold', folded.ms], ...runs.map(({ name, ms }) => [name, ms] as const)]),
    first.ms / folded.ms,
  );
} finally {
  await ingest.stop();
  rmSync(folder, { recursive: true });
}
