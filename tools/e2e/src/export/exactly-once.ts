import { mkdirSync, rmSync, writeFileSync } from 'node:fs';
import type { Archive } from '@tidemark/archive';
import { until } from '@tidemark/kernel/testing';
import { type ExportSite, range } from './export-site.ts';

/** What must hold of the table `calls` in any kind of place. Each case needs a new site, with `unheld` too. */
export class ExactlyOnce {
  readonly #at: ExportSite;
  readonly #place: Archive;
  readonly #line: string;

  /** `where` names the place to the command. */
  constructor(at: ExportSite, place: Archive, where: string) {
    [this.#at, this.#place, this.#line] = [at, place, `export calls ${where} --rows 5`];
  }

  async killsAndErasure(): Promise<void> {
    await this.#at.post('calls', range(1, 200));
    for (const files of [5, 15]) {
      const exporters = range(1, 3).map(() => this.#at.begin(this.#line));
      await until(async () => (await this.#files()).length >= files, 10);
      for (const exporter of exporters) exporter.signal('SIGKILL');
      await Promise.all(exporters.map(({ ended }) => ended));
      expect((await this.#files()).filter((name) => !name.endsWith('.parquet'))).toEqual([]);
      const ids = await this.#ids();
      expect(ids).toEqual(range(1, ids.length));
    }
    await this.#place.put('0.calls/0000000000000000001.parquet.ab.unfinished', Buffer.from('PAR1'));
    await this.#threeAtOnce();
    expect(await this.#ids()).toEqual(range(1, 200));
    expect(await this.#files()).toHaveLength(40);
    expect(await this.#place.unfinished('0.calls')).toEqual([]);

    // One exporter sleeps through the erasure, with erased events in its hands.
    await this.#at.post('calls', range(201, 400));
    const sleeper = this.#at.begin(this.#line);
    await until(async () => (await this.#files()).length > 41, 10);
    sleeper.signal('SIGSTOP');
    try {
      expect((await this.#at.ok('erase calls --yes --no-fold')).stderr).toContain('exported files keep their events');
      await this.#at.post('calls', range(401, 450));
      await this.#threeAtOnce();
    } finally {
      sleeper.signal('SIGCONT');
    }
    expect(await sleeper.ended).toMatchObject({ code: 0 });
    expect(await this.#ids()).toEqual(range(401, 450));
    expect(await this.#files()).toHaveLength(10);
  }

  async restore(): Promise<void> {
    const at = this.#at;
    await at.post('calls', range(1, 7));
    await at.ok('backup backup');
    await at.post('calls', range(8, 12));
    await at.ok(this.#line);
    await at.killAll();
    rmSync(at.path('data'), { recursive: true });
    await at.ok('restore backup');
    await Promise.all([at.restart('relay'), at.restart('ingest')]);
    await at.post('calls', range(13, 30));
    expect(await at.fails(/lacks the op that was exported at seq 12[^]*--rewind/, this.#line)).toBe(1);
    expect(await this.#ids()).toEqual(range(1, 12));
    expect((await at.ok(`${this.#line} --rewind`)).stderr).toMatch(
      /^removing .*011\.parquet\nremoving .*006\.parquet\n$/,
    );
    await at.post('calls', range(31, 50));
    await this.#threeAtOnce();
    expect(await this.#ids()).toEqual([...range(1, 7), ...range(13, 50)]);
    const { head } = await this.#ends();
    expect((await at.read('copy', '_seq')).map(Number)).toEqual([...range(1, 7), ...range(head - 37, head)]);
  }

  async retention(): Promise<void> {
    const at = this.#at;
    const env = { RELAY_RETENTION_FILE: at.path('retention.json'), RELAY_RETENTION_SECS: '1' };
    writeFileSync(env.RELAY_RETENTION_FILE, '{"rules":[{"streams":["*"],"age":"1s","then":"delete"}]}');
    await at.restart('relay', env);
    await at.post('calls', range(1, 10));
    await at.ok(`${this.#line} --hold lake`);
    // Nothing is deleted in the first minute of retention.
    const clock = encodeURIComponent('const now = Date.now; Date.now = () => now() + 120000;');
    await at.restart('relay', { ...env, NODE_OPTIONS: `--import=data:text/javascript,${clock}` });
    await at.post('calls', range(11, 20));
    await at.post('unheld', [1, 2]);
    await until(async () => (await this.#ends('unheld')).floor > 0);
    expect((await this.#ends()).floor).toBeLessThan(10);
    await this.#threeAtOnce('--hold', 'lake');
    expect(await this.#ids()).toEqual(range(1, 20));

    await fetch(`${at.urls.relay}/v1/streams/0.calls/readers/lake`, { method: 'DELETE' });
    await at.post('calls', range(21, 30));
    await until(async () => (await this.#ends()).floor === 29);
    await at.fails(/seqs 21 to 29 of 0\.calls were deleted.*--skip-missing/, this.#line);
    await this.#threeAtOnce('--skip-missing', '--hold', 'lake');
    expect(await this.#ids()).toEqual([...range(1, 20), 30]);
    expect((await at.ok(this.#line)).stderr).toContain('the files lack events');
  }

  async #threeAtOnce(...more: string[]): Promise<void> {
    await Promise.all(range(1, 3).map(() => this.#at.ok(this.#line, ...more)));
  }

  async #ends(table = 'calls') {
    const response = await fetch(`${this.#at.urls.relay}/v1/streams/0.${table}/head`);
    return (await response.json()) as { head: number; floor: number };
  }

  #files(): Promise<string[]> {
    return this.#place.files('0.calls');
  }

  /** DuckDB would need an extension for a bucket, so it reads a copy. */
  async #ids(): Promise<number[]> {
    rmSync(this.#at.path('copy'), { recursive: true, force: true });
    mkdirSync(this.#at.path('copy'));
    for (const name of await this.#files())
      writeFileSync(this.#at.path(`copy/${name}`), (await this.#place.get(`0.calls/${name}`))!);
    return this.#at.ids('copy');
  }
}
