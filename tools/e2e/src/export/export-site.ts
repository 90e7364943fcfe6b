import { mkdirSync, readdirSync, symlinkSync } from 'node:fs';
import { createRequire } from 'node:module';
import path from 'node:path';
import { withoutProgress } from '../testing/deployment.ts';
import { onDemand } from '../testing/application.ts';
import { Fixture } from '../testing/fixture.ts';
import { BUILT_TIDEMARK, type Ended, Launcher, type ServiceName } from '../testing/launcher.ts';
import { buildServices } from '../testing/service-process.ts';

/** Returns the environment in which `tidemark sql` finds DuckDB where its own advice would install it. */
export async function duckDbEnv(folder: string): Promise<{ XDG_CACHE_HOME: string }> {
  mkdirSync(path.join(folder, 'cache/tidemark/duckdb'), { recursive: true });
  symlinkSync(await onDemand('@duckdb/node-api'), path.join(folder, 'cache/tidemark/duckdb/node_modules'));
  return { XDG_CACHE_HOME: path.join(folder, 'cache') };
}

export const range = (from: number, to: number): number[] =>
  Array.from({ length: to - from + 1 }, (_, at) => from + at);

/** A relay and ingest, the command, and DuckDB without any code of ours. */
export class ExportSite extends Fixture {
  /** `tables` has the content of each table's file. */
  static async start(tables: Record<string, object>): Promise<ExportSite> {
    await buildServices();
    const at = new ExportSite();
    await at.useFixedPorts({
      ...(await duckDbEnv(at.folder)),
      TIDEMARK_TABLES_DIR: at.path('tables'),
      TZ: 'Asia/Tokyo',
    });
    for (const [table, content] of Object.entries(tables)) at.saveTable(table, content);
    await Promise.all([at.restart('relay'), at.restart('ingest')]);
    return at;
  }

  async restart(name: ServiceName, env: NodeJS.ProcessEnv = {}): Promise<void> {
    await this.stop([name]);
    await this.launch(name, env);
  }

  files(folder: string): string[] {
    return readdirSync(this.path(folder)).sort();
  }

  /** `line` is split at spaces, and `more` is not. */
  begin(line: string, ...more: string[]): Launcher {
    return new Launcher(this, [...line.split(' '), ...more], { ...BUILT_TIDEMARK, cwd: this.folder });
  }

  async ok(line: string, ...more: string[]): Promise<Ended> {
    const ended = await this.begin(line, ...more).ended;
    if (ended.code !== 0) throw new Error(`${line} ended with ${ended.code}: ${ended.stderr}`);
    // A slow machine prints progress.
    return { ...ended, stderr: withoutProgress(ended.stderr) };
  }

  async fails(message: RegExp, line: string, ...more: string[]): Promise<number | null> {
    const { code, stderr } = await this.begin(line, ...more).ended;
    expect(stderr).toMatch(message);
    expect(stderr).not.toMatch(/^ +at /m);
    expect(code).not.toBe(0);
    return code;
  }

  /** Resolves when the records are in the log. A number stands for a record with that id. */
  async post(table: string, records: readonly (string | number)[]): Promise<void> {
    const { ingest, relay } = this.urls;
    const body = records.map((one) => (typeof one === 'number' ? `{"event_id":${one}}` : one)).join('\n');
    const request = { method: 'POST', headers: { 'content-type': 'application/x-ndjson' }, body };
    const response = await fetch(`${ingest}/v1/ingest?table=${encodeURIComponent(table)}`, request);
    expect(await response.json()).toMatchObject({ succeeded: records.length, duplicates: 0 });
    expect(await (await fetch(`${relay}/v1/intake?wait=55`)).json()).toEqual({ pending: 0 });
  }

  /** The rows of the files in the folders that match, as texts and in the order of their seqs. */
  async read(folder: string, columns: string): Promise<unknown[][]> {
    const { DuckDBInstance } = createRequire(this.path('cache/tidemark/duckdb/index.js'))('@duckdb/node-api');
    const instance = await DuckDBInstance.create(':memory:', { autoinstall_known_extensions: 'false' });
    const connection = await instance.connect();
    try {
      const sql = `SELECT ${columns} FROM read_parquet($1) ORDER BY _seq`;
      return (await connection.runAndReadAll(sql, [this.path(`${folder}/*.parquet`)])).getRowsJson();
    } finally {
      connection.closeSync();
      instance.closeSync();
    }
  }

  async ids(folder: string): Promise<number[]> {
    return (await this.read(folder, `_record->>'event_id'`)).map(Number);
  }
}
