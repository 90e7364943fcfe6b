// Bills a year of random events on real services. The expected sums use no code of the product.
import { SeededRandom, until } from '@tidemark/kernel/testing';
import { type Deployment, untilPasses } from '../testing/deployment.ts';

interface PricedCall {
  readonly customer: string;
  readonly user: string;
  readonly ms: number;
  /** The price in units of 0.0001. */
  readonly units: bigint;
}

type Sums = Map<string, { readonly count: bigint; readonly units: bigint }>;

const HOUR_MS = 3_600_000;
const CUSTOMERS = ['acme', 'a,"b"', 'müller', '007', '=1+1'];
const monthOf = (nth: number): string => `2025-${String(nth).padStart(2, '0')}`;

export class BillingYear {
  readonly #site: Deployment;
  readonly #random: SeededRandom;
  readonly #place: readonly string[];
  readonly #file = { revision: 0, zone: 'UTC', isSplit: false, voids: [] as object[] };
  readonly #billed: Sums = new Map();
  /** The calls that were sent, and are not voided. */
  #calls: PricedCall[] = [];
  #serial = 0;

  /** `place` has the arguments that name the folder or bucket. */
  constructor(site: Deployment, seed: number, place: readonly string[] = ['invoices']) {
    this.#site = site;
    this.#random = new SeededRandom(seed);
    this.#place = place;
  }

  /** Deleting ops takes half a minute, because retention waits for the fold's report. */
  async run({ deletesOps }: { deletesOps: boolean }): Promise<void> {
    const site = this.#site;
    site.set({
      TIDEMARK_DATA: site.path('data'),
      TIDEMARK_TABLES_DIR: site.path('tables'),
      RELAY_RETENTION_FILE: site.write('retention.json', { rules: [] }),
      RELAY_RETENTION_SECS: '1',
      FOLD_SWEEP_SECS: '10',
    });
    this.#saveTable();
    await site.start();
    const changes = new Map([
      [this.#pick([2, 3]), () => this.#voidUser('u0')],
      [this.#pick([5, 6]), () => this.#changeZone()],
      [this.#pick([7, 8]), () => this.#voidUser('u1')],
    ]);
    for (let month = 1; month <= 12; month++) {
      if (month === 4) await this.#split();
      await this.#sendCalls(month);
      if (month === 10 && deletesOps) await this.#deleteOps();
      await changes.get(month)?.();
      await this.#bill(month, changes.has(month));
      expect(this.#billed).toEqual(this.#expectedSums(month));
    }
  }

  #below(limit: number): number {
    return Math.floor(this.#random.fraction() * limit);
  }

  #pick<T>(options: readonly T[]): T {
    return options[this.#below(options.length)]!;
  }

  #saveTable(): void {
    this.#file.revision++;
    const { revision, zone, isSplit, voids } = this.#file;
    const usage = { by: ['customer', { field: 'time', every: 'day', zone }], sum: ['price'] };
    this.#site.saveTable('calls', { revision, totals: { usage }, void: voids, ...(isSplit && { partitions: 2 }) });
  }

  async #deployTable(): Promise<void> {
    this.#saveTable();
    await untilPasses(async () => {
      const mark = await this.#site.get('fold-worker', '/v1/streams/0.calls/watermark');
      expect(mark).toMatchObject({ revisions: { '(totals)': this.#file.revision } });
    });
  }

  async #voidUser(user: string): Promise<void> {
    const endMs = Date.now() + 1;
    await until(() => Date.now() > endMs);
    this.#file.voids.push({ where: { user }, arrived_to: new Date(endMs).toISOString(), reason: 'a test account' });
    this.#calls = this.#calls.filter((call) => call.user !== user);
    await this.#deployTable();
  }

  async #changeZone(): Promise<void> {
    this.#file.zone = this.#pick(['America/Los_Angeles', 'Asia/Tokyo', 'Australia/Adelaide']);
    await this.#deployTable();
  }

  /** A split keeps the revision. Ingest is restarted, so that it has the file before the next events. */
  async #split(): Promise<void> {
    this.#file.isSplit = true;
    this.#file.revision--;
    this.#saveTable();
    await this.#site.stop(['ingest']);
    await this.#site.start(['ingest']);
  }

  async #deleteOps(): Promise<void> {
    this.#site.write('retention.json', '{"rules":[{"streams":["0.calls"],"age":"1s","then":"delete"}]}');
    await untilPasses(async () => {
      const { floor } = await this.#site.get<{ floor: number }>('relay', '/v1/streams/0.calls~1of2/head');
      expect(floor).toBeGreaterThan(0);
    });
  }

  /** Sends calls of this month, late ones and refunds, and then retries some. */
  async #sendCalls(month: number): Promise<void> {
    const own = Array.from({ length: 80 }, () => this.#randomCall(month));
    const late = Array.from({ length: 10 }, () => this.#randomCall(1 + this.#below(month)));
    const refunds = this.#calls.filter(() => this.#below(100) === 0).map((call) => ({ ...call, units: -call.units }));
    const calls = [...own, ...late, ...refunds];
    this.#calls.push(...calls);
    const events = calls.map(({ customer, user, ms, units }) => {
      const price = String(units).replace(/\d{4}$/, '.$&');
      return { event_id: `e${this.#serial++}`, customer, user, time: new Date(ms).toISOString(), price };
    });
    for (const body of [events, events.slice(70)]) await this.#site.post('ingest', '/v1/ingest?table=calls', { body });
  }

  /** A third of the calls lie within hours of the month's end, where the zone decides. Some prices exceed 2^53. */
  #randomCall(month: number): PricedCall {
    const beforeEndMs =
      this.#below(3) === 0 ? this.#below(24 * HOUR_MS) - 12 * HOUR_MS : this.#below(27 * 24 * HOUR_MS);
    const units = BigInt(10_000 + this.#below(1e9)) * this.#pick([1n, 1n, 1_000_000_007n]);
    return {
      customer: this.#pick(CUSTOMERS),
      user: `u${this.#below(5)}`,
      ms: Date.UTC(2025, month) - beforeEndMs,
      units,
    };
  }

  async #bill(month: number, isChanged: boolean): Promise<void> {
    const command = [
      'invoice',
      'calls',
      'usage',
      ...this.#place,
      '--by=customer',
      `--month=${monthOf(month)}`,
      '--json',
    ];
    if (month === 1) command.push('--first');
    if (isChanged) {
      const { code, stdout, stderr } = await this.#site.run(...command);
      expect([code, stdout, stderr]).toEqual([1, '', expect.stringMatching(/--accept changed=\d+\n/)]);
      command.push('--accept', /changed=\d+/.exec(stderr)![0]);
    }
    const jobs = Array.from({ length: month === 9 ? 3 : 1 }, () => this.#site.tidemark(...command));
    const outputs = new Set(await Promise.all(jobs));
    expect(outputs.size).toBe(1);
    for (const line of [...outputs].join().trim().split('\n')) {
      const { period, adjustment, customer, count } = JSON.parse(line);
      expect(adjustment).toBe(!period.startsWith(monthOf(month)));
      const units = BigInt(/"price":(-?\d+\.\d{4})}/.exec(line)![1]!.replace('.', ''));
      add(this.#billed, `${period.slice(0, 7)} ${customer}`, BigInt(count), units);
    }
  }

  #expectedSums(throughMonth: number): Sums {
    const dates = new Intl.DateTimeFormat('sv-SE', { timeZone: this.#file.zone });
    const sums: Sums = new Map();
    for (const { customer, ms, units } of this.#calls) {
      const month = dates.format(ms).slice(0, 7);
      if (month <= monthOf(throughMonth)) add(sums, `${month} ${customer}`, 1n, units);
    }
    return sums;
  }
}

function add(sums: Sums, key: string, count: bigint, units: bigint): void {
  const before = sums.get(key) ?? { count: 0n, units: 0n };
  const sum = { count: before.count + count, units: before.units + units };
  if (sum.count === 0n && sum.units === 0n) sums.delete(key);
  else sums.set(key, sum);
}
