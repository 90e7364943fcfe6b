// What the projection `history` must have emitted. Each version of the module has records for sales that others pass,
// so the op ids do not hide a repeat of history. An amount stands for its sale.
import { strict as assert } from 'node:assert';
import type { Deployment } from '../testing/deployment.ts';
import { pull, same } from './check.ts';
import { type Entry, type Model, countedSales, entriesOf, shownOf } from './model.ts';

const hasRecord = (amount: number, version: number): boolean => amount % 3 !== version % 3;

/** The source of `emit`. A sale that deletes its state has no record. */
export const emitOf = (version: number): string => `({ id, data: { key, before, after } }) =>
      id.startsWith("tidemark:void:") ? { customer: key, amount: 0, void: id, before, after } :
      after && after.at(-1) % 3 !== ${version % 3} ? { customer: key, amount: after.at(-1), version: ${version} } : null`;

interface EmittedRecord extends Entry {
  readonly version: number;
  /** Only the record of a void has these, and it lacks the version. */
  readonly void?: string;
  readonly before?: unknown;
  readonly after?: unknown;
}

/** What was known at the last check. */
interface Checked {
  readonly records: readonly EmittedRecord[];
  /** The sales that can get no record any more. */
  readonly judged: ReadonlySet<number>;
  /** The sales of a failed key that may have been judged before it failed. */
  readonly unsure: ReadonlySet<number>;
  readonly erasures: number;
  readonly voids: number;
}

export class Emitted {
  #checked: Checked = { records: [], judged: new Set(), unsure: new Set(), erasures: 0, voids: 0 };
  #backup = this.#checked;
  /** The versions that have run since the last check, and the running one last. */
  #versions: number[] = [];
  #versionsSinceBackup: number[] = [];
  /** Whether the voids have changed since the backup, or the sales were erased. */
  #hasOtherSales = false;

  deploy(version: number): void {
    this.#versions.push(version);
    this.#versionsSinceBackup.push(version);
  }

  backUp(): void {
    this.#backup = this.#checked;
    [this.#versionsSinceBackup, this.#hasOtherSales] = [[...this.#versions], false];
  }

  /** Newer views may have judged a saved sale without a record, by other code or voids. It then gets none. */
  restore(saved: readonly Entry[]): void {
    const isDue = (amount: number): boolean =>
      !this.#hasOtherSales && this.#versionsSinceBackup.every((version) => hasRecord(amount, version));
    const unsure = new Set([...this.#backup.unsure, ...saved.flatMap(({ amount }) => (isDue(amount) ? [] : amount))]);
    this.#checked = { ...this.#backup, unsure };
    this.#versions = this.#versions.slice(-1);
  }

  /** Call it when the states are complete. `failed` is the sale at which a key has failed. */
  async check(model: Model, site: Deployment, failed: Entry | undefined, emits: (sale: Entry) => boolean) {
    const { erasures } = model.streams['0.sales'];
    const { judged, unsure } = this.#checked;
    const earlier = erasures === this.#checked.erasures ? this.#checked.records : [];
    const records = (await pull(site, '0.history_emitted', 0)).entries as EmittedRecord[];
    same(records.slice(0, earlier.length), earlier, 'the records of the last check');
    const sales = entriesOf(model, '0.sales');
    const open = sales.filter(({ amount }) => !judged.has(amount));
    this.#checkNew(records, earlier.length, open);

    const fromFailure = failed ? sales.slice(sales.indexOf(failed)) : [];
    const held = fromFailure.filter(({ customer }) => customer === failed!.customer);
    const counted = countedSales(model);
    for (const sale of open) {
      const { amount } = sale;
      const isInAll = this.#versions.every((version) => hasRecord(amount, version));
      const isDue = isInAll && emits(sale) && counted.includes(sale) && !held.includes(sale) && !unsure.has(amount);
      assert.ok(!isDue || records.some((record) => record.amount === amount), `the sale ${amount} has no record`);
    }

    const voids = shownOf(model).voids.length;
    this.#hasOtherSales ||= voids !== this.#checked.voids || erasures !== this.#checked.erasures;
    const hadOneFailure = this.#versions.length === 1 && voids === this.#checked.voids;
    const amountsOf = (entries: readonly Entry[]): number[] => entries.map(({ amount }) => amount);
    const passed = amountsOf(sales.filter((sale) => !held.includes(sale)));
    const doubted = amountsOf(held).filter((amount) => !hadOneFailure || unsure.has(amount));
    this.#checked = { records, judged: new Set([...judged, ...passed]), unsure: new Set(doubted), erasures, voids };
    this.#versions = this.#versions.slice(-1);
  }

  #checkNew(records: readonly EmittedRecord[], from: number, open: readonly Entry[]): void {
    const placeOf = ({ amount }: Entry): number => open.findIndex((sale) => sale.amount === amount);
    for (const [at, record] of records.entries()) {
      if (at < from) continue;
      const { amount, customer, version } = record;
      const named = `the record ${JSON.stringify(record)}`;
      if (record.void !== undefined) {
        assert.notDeepEqual(record.before, record.after, `${named} tells no change`);
        const first = records.findIndex((other) => other.void === record.void && other.customer === customer);
        assert.equal(first, at, `${named} is stored twice`);
        continue;
      }
      assert.equal(open[placeOf(record)]?.customer, customer, `${named} repeats history, or its sale is gone`);
      assert.ok(this.#versions.includes(version) && hasRecord(amount, version), `${named} is from other code`);
      const before = records.slice(0, at).filter((other) => other.customer === customer);
      assert.ok(!before.some((other) => other.amount === amount), `${named} is stored twice`);
      const isLate = this.#versions.length === 1 && before.some((other) => placeOf(other) > placeOf(record));
      assert.ok(!isLate, `${named} follows that of a later sale`);
    }
  }
}
