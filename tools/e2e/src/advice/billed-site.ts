import { strict as assert } from 'node:assert';
import { execFileSync } from 'node:child_process';
import { Deployment, untilPasses } from '../testing/deployment.ts';
import { root } from '../testing/root.ts';
import type { Servers } from '../testing/servers.ts';

export interface BilledCall {
  readonly event_id: string;
  readonly customer: string;
  readonly time: string;
  readonly cents: number;
  readonly [field: string]: unknown;
}

type Sums = Readonly<Record<string, number | null>>;

export type Outcome = Awaited<ReturnType<Deployment['run']>>;

export const USAGE = { by: ['customer', { field: 'time', every: 'day' }], sum: ['cents'] };

/** Adds up all amounts, because a renamed one is in two fields. */
export const centsOf = (sums: Sums): number => Object.values(sums).reduce<number>((a, b) => a + (b ?? 0), 0);

export function parseLines<T>(text: string): T[] {
  const lines = text.split('\n').filter((line) => line !== '');
  return lines.map((line) => JSON.parse(line) as T);
}

/** A deployment that bills the table `calls`, with the steps that a sender or an operator can take. */
export class BilledSite extends Deployment {
  /** The rows of all saved invoices. */
  readonly billed: { customer: string; count: number; sum: Sums; latest?: object }[] = [];
  /** The `--by` of the invoices. */
  by = 'customer';
  /** The folder of the invoices. */
  invoices = 'invoices';
  /** Adds the fields that the table's sender always has. */
  complete: (event: BilledCall) => object = (event) => event;
  #table: Record<string, unknown> = { id_field: 'event_id', require_id: true, revision: 0, totals: { usage: USAGE } };

  constructor(servers: Servers | null) {
    super(servers, root);
    this.set({ TIDEMARK_DATA: this.path('data'), TIDEMARK_TABLES_DIR: this.path('tables') });
  }

  /** Changes the table's file, and raises its revision. */
  define(fields: object): void {
    this.#table = { ...this.#table, ...fields, revision: Number(this.#table.revision) + 1 };
    this.saveTable('calls', this.#table);
  }

  /** Changes the totals or voids, and waits until they are computed. */
  async redefine(fields: object): Promise<void> {
    this.define(fields);
    await untilPasses(async () => {
      const watermark = await this.get('fold-worker', '/v1/streams/0.calls/watermark');
      expect(watermark).toMatchObject({ revisions: { '(totals)': this.#table.revision } });
    });
  }

  /** Writes the entry that `tidemark table void` would, because that command waits a minute. */
  async voidEvents(where: object, arrivedTo?: string): Promise<void> {
    await this.untilFolded();
    const entry = { where, arrived_to: arrivedTo ?? new Date().toISOString(), reason: 'wrong' };
    await this.redefine({ void: [...((this.#table.void ?? []) as object[]), entry] });
  }

  /** Runs the command that an earlier one has printed after these words, as a shell reads it. */
  paste({ stderr }: Outcome, words: string, ...options: string[]): Promise<Outcome> {
    const [, line] = new RegExp(`${words}: tidemark (.*)`).exec(stderr) ?? [];
    assert.ok(line, stderr);
    const args = execFileSync('sh', ['-c', `printf '%s\\n' ${line}`], { encoding: 'utf8' });
    return this.run(...args.trimEnd().split('\n'), ...options);
  }

  send(...events: object[]): Promise<{ duplicates: number }> {
    return this.post('ingest', '/v1/ingest?table=calls', { body: (events as BilledCall[]).map(this.complete) });
  }

  import(events: readonly object[], ...options: string[]): Promise<Outcome> {
    const file = this.write('import.ndjson', events.map((event) => `${JSON.stringify(event)}\n`).join(''));
    return this.run('ingest', file, '--table=calls', ...options);
  }

  importCsv(...lines: string[]): Promise<Outcome> {
    return this.run('ingest', this.write('import.csv', `${lines.join('\n')}\n`), '--table=calls', '--strict');
  }

  async eraseAndImport(events: readonly object[]): Promise<void> {
    await this.tidemark('erase', 'calls', '--yes');
    expect(await this.import(events)).toMatchObject({ code: 0 });
  }

  async printRejects(): Promise<object[]> {
    await this.untilFolded();
    const { stdout } = await this.run('table', 'rejects', 'calls', 'print', '--new-ids', '--skip-retries');
    return parseLines(stdout);
  }

  async untilFolded(): Promise<void> {
    await untilPasses(async () => {
      expect(await this.get('relay', '/v1/intake?wait=5')).toMatchObject({ pending: 0 });
      await this.get('fold-worker', '/v1/streams/0.calls/watermark?min_seq=head&wait=20');
    });
  }

  /** Must be called before the services start. */
  enableRetention(): void {
    this.set({ RELAY_RETENTION_FILE: this.write('retention.json', { rules: [] }), RELAY_RETENTION_SECS: '1' });
    this.set({ TIDEMARK_ARCHIVE: `file://${this.path('archive')}`, FOLD_SWEEP_SECS: '10' });
  }

  /** Lets retention delete all ops of the stream but the newest, and removes the rule again. */
  async deleteOps(stream: string): Promise<void> {
    await untilPasses(async () => expect(await this.get('relay', '/v1/intake?wait=5')).toMatchObject({ pending: 0 }));
    this.write('retention.json', { rules: [{ streams: [stream], age: '1s', then: 'delete' }] });
    await untilPasses(async () => {
      const { head, floor } = await this.get<{ head: number; floor: number }>('relay', `/v1/streams/${stream}/head`);
      expect(floor).toBe(head - 1);
    });
    this.write('retention.json', { rules: [] });
  }

  /** Bills a month of 2025. */
  bill(month: number, options: readonly string[] = [], folder: string = this.invoices): Promise<Outcome> {
    return this.invoice('usage', folder, `--month=2025-0${month}`, ...options);
  }

  async invoice(total: string, folder: string, ...options: string[]): Promise<Outcome> {
    const outcome = await this.run('invoice', 'calls', total, folder, `--by=${this.by}`, '--json', ...options);
    this.billed.push(...parseLines<BilledSite['billed'][number]>(outcome.stdout));
    return outcome;
  }

  /** Subtracts rows that were charged, so that an invoice which repeats them charges only the difference. */
  credit(rows: BilledSite['billed']): void {
    for (const { customer, count, sum } of [...rows])
      this.billed.push({ customer, count: -count, sum: { cents: -centsOf(sum) } });
  }
}
