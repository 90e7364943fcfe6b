import { writeLayout } from '@tidemark/op-store/testing';
import type { FoldRules, TotalRule } from '@tidemark/tables';
import type { Views } from '@tidemark/views';
import { layoutName } from '@tidemark/wire';
import { FoldOperator } from '../operator/fold-operator.ts';
import { Queries } from '../query/queries.ts';
import { eventReducer } from '../reducers/event-reducer.ts';
import type { FoldWorker, FoldWorkerOptions } from '../worker/fold-worker.ts';
import { LeapingTime, Rig } from './rig.ts';
import { MemoryTables, range, replacing, rest, ride } from './totals.ts';

export const TABLE = '0.events';
const WRITES = [
  'apply',
  'saveMark',
  'startBuild',
  'switchTo',
  'abandonBuild',
  'dropEpochs',
  'dropKind',
  'park',
] as const;

/** A table of rides, with or without partitions, whose file changes while workers come and go. */
export class TableRig extends Rig {
  readonly tables = new MemoryTables();
  readonly streams = [TABLE];
  #rides = 0;

  /** The clock begins after the arrival of all rides, so that a void entry for them can end in the past. */
  constructor() {
    super(new LeapingTime(Date.UTC(2026, 11, 1)));
  }

  /** Every stream has three folded rides, and the file has revision 1. */
  static async create(partitions: number, ...totals: TotalRule[]): Promise<TableRig> {
    const rig = new TableRig();
    rig.change(1, totals);
    if (partitions > 0) await rig.split(partitions);
    await rig.send(3);
    await rest(rig.worker());
    return rig;
  }

  /** The row of a query that has every ride once. */
  get exact(): { count: number; sum: { fare: number } } {
    return { count: this.#rides, sum: { fare: 2 ** this.#rides - 1 } };
  }

  override worker(options: Partial<FoldWorkerOptions> = {}): FoldWorker {
    return super.worker({ tables: this.tables, totalWaitMs: 0, ...options });
  }

  operator(worker: FoldWorker): FoldOperator {
    const { opStore, views, time: clock } = this;
    return new FoldOperator({ opStore, views, clock, worker, reducers: [eventReducer] });
  }

  async split(partitions: number): Promise<void> {
    this.streams.push(...(await writeLayout(this.opStore, TABLE, partitions)));
    await this.announce(layoutName(TABLE));
  }

  change(revision: number, totals: TotalRule[], more: Partial<FoldRules> = {}): void {
    this.tables.put(TABLE, { table: 'events', revision, indexed: [], totals, ...more });
  }

  async send(count: number, streams: readonly string[] = this.streams): Promise<void> {
    for (const stream of streams) {
      await ride(this, stream, ...range(this.#rides, this.#rides + count - 1));
      this.#rides += count;
    }
  }

  /** Runs two new workers side by side, with a sweep, until both are idle. */
  async finish(): Promise<void> {
    const workers = [this.worker(), this.worker()];
    for (const worker of workers) worker.sweepNow();
    await Promise.all(workers.map(rest));
  }

  queries(views: Views = this.views): Queries {
    return new Queries({ views, tables: this.tables, notices: this.worker({ views }).notices });
  }

  async query(name: string, views?: Views): Promise<ReturnType<JSON['parse']>> {
    return JSON.parse((await this.queries(views).run({ stream: TABLE, name, parameters: {} })).text);
  }

  /**
   * Runs a worker, and freezes it before its `nth` write. Until the returned function lets it finish, that is the same
   * as a kill. Returns null if it has fewer writes.
   */
  async freezeAt(
    nth: number,
    options: Partial<FoldWorkerOptions> = {},
    run = rest,
  ): Promise<(() => Promise<void>) | null> {
    const frozen = Promise.withResolvers<true>();
    const thawed = Promise.withResolvers<void>();
    let writes = 0;
    const guard =
      (name: (typeof WRITES)[number]) =>
      async (...args: unknown[]) => {
        writes++;
        if (writes >= nth) {
          frozen.resolve(true);
          await thawed.promise;
        }
        return Reflect.apply(this.views[name], this.views, args);
      };
    const views = replacing(this.views, Object.fromEntries(WRITES.map((name) => [name, guard(name)])));
    const done = run(this.worker({ ...options, views }));
    if (!(await Promise.race([frozen.promise, done]))) return null;
    return () => {
      thawed.resolve();
      return done;
    };
  }
}
