import { equal, fail, ok } from 'node:assert/strict';
import { setImmediate } from 'node:timers/promises';
import { Fault, lowest } from '@tidemark/kernel';
import { SeededRandom } from '@tidemark/kernel/testing';
import type { FoldRules } from '@tidemark/tables';
import type { StoredMark, ViewState, Views } from '@tidemark/views';
import { isRebuildable } from '../epochs/epoch-step.ts';
import { readStreamFacts } from '../epochs/table-facts.ts';
import { FoldOperator } from '../operator/fold-operator.ts';
import { eventReducer } from '../reducers/event-reducer.ts';
import { normalizeWhere } from '../totals/comparison.ts';
import { definitionIn, findRemoval, hasDefinition, haveSameTotals, revisionOf } from '../totals/revisions.ts';
import { lackingOpsOf } from '../totals/uncounted.ts';
import type { FoldWorker } from '../worker/fold-worker.ts';
import { TABLE, TableRig } from './table-rig.ts';
import { MemoryTables, PER_CUSTOMER, aTotal, range } from './totals.ts';

const NAME = PER_CUSTOMER.name;
/** Every ride passes this filter. Its keys are not sorted. */
const WHERE = '{"fare":{"gt":0},"customer":"Bo"}';
const CHANGED = aTotal(NAME, { where: WHERE, by: ['fare'], sum: ['fare'] });
const EXTRA = aTotal('extra', { where: WHERE, sum: ['fare'] });
const FIRST_FILE: FoldRules = { table: 'events', revision: 1, indexed: [], totals: [PER_CUSTOMER, EXTRA] };
/** It covers rides of every stream. */
const VOID = { where: '{"fare":{"lt":100,"gt":0}}', arrivedFrom: null, arrivedTo: '2026-11-01T00:00:00.000Z' };
const ACTIONS_PER_SEED = 6;
const TICKS_MAX = 200;

/**
 * Runs two workers on a split table, while an operator changes its file, cancels rebuilds, and deletes and erases ops.
 * The seed decides the actions, and the order of all calls to the views.
 */
export class RandomRebuilds {
  readonly #rig: TableRig;
  readonly #random: SeededRandom;
  readonly #views: DelayedViews;
  /** Each worker has its own folder of tables, which may lag behind. */
  readonly #folders = [new MemoryTables().put(TABLE, FIRST_FILE), new MemoryTables().put(TABLE, FIRST_FILE)];
  readonly #workers: readonly FoldWorker[];
  readonly #history: string[] = [];
  readonly #filesByRevision = new Map([[FIRST_FILE.revision, FIRST_FILE]]);
  #file = FIRST_FILE;
  #previousFile = FIRST_FILE;
  #erasedRides = 0;
  /** The chance that a file confirms the removal of the extra total. */
  readonly #discardChance: number;
  /** Whether the first deletion made the extra total a last copy. It is null until then. */
  #hasLastCopy: boolean | null = null;
  /** The operator has discarded the extra total, accepted a loss, or erased the table. */
  #isLossAllowed = false;

  /** Throws unless all streams end with one definition and an exact total. The error has the run's history. */
  static async check(seed: number): Promise<void> {
    const run = new RandomRebuilds(await TableRig.create(2, ...FIRST_FILE.totals), seed);
    try {
      await run.#act();
      run.#deployLastFile();
      await run.#settle();
      // Only the next sweep tells an idle stream of a removal that another stream has just made.
      await run.#settle();
      if (run.#views.hasRaced) await run.#followAdvice();
      await run.#assertExact();
      await run.#assertFileApplies();
      await run.#assertLastCopySurvives();
    } catch (cause) {
      throw new Error([`seed ${seed}: ${String(cause)}`, ...run.#history].join('\n'), { cause });
    }
  }

  private constructor(rig: TableRig, seed: number) {
    this.#rig = rig;
    this.#random = new SeededRandom(seed);
    this.#discardChance = this.#pick([0, 0.5, 1]);
    this.#views = new DelayedViews(rig, this.#random, this.#history);
    this.#workers = this.#folders.map((tables) => rig.worker({ tables, views: this.#views.port }));
  }

  async #act(): Promise<void> {
    let isActing = true;
    const work = async (worker: FoldWorker): Promise<void> => {
      await worker.tick();
      await this.#views.sleep(10);
      if (isActing) await work(worker);
    };
    const operate = async (): Promise<void> => {
      this.#changeFile();
      for (let nth = 0; nth < ACTIONS_PER_SEED; nth++) {
        const reported = await this.#readStates();
        await this.#views.sleep(this.#pick([5, 50, 200]) * this.#random.fraction());
        await this.#takeAction(reported);
      }
    };
    const operated = operate().finally(() => (isActing = false));
    await this.#views.runUntil(Promise.all([operated, ...this.#workers.map(work)]));
  }

  async #takeAction(reported: readonly ViewState[]): Promise<void> {
    const chance = this.#random.fraction();
    if (chance < 0.25) return this.#changeFile();
    if (chance < 0.45) return this.#writeFile(this.#previousFile);
    if (chance < 0.7) return this.#deleteOps(this.#pick(reported));
    if (chance < 0.8) return this.#cancel();
    if (chance < 0.85) return this.#erase();
    return this.#rig.send(1);
  }

  #changeFile(): void {
    const file = this.#file;
    const [total = PER_CUSTOMER, ...extra] = file.totals;
    const otherTotal = total === CHANGED ? PER_CUSTOMER : CHANGED;
    const changes: Partial<FoldRules>[] = [
      { totals: [otherTotal, ...extra] },
      { totals: [otherTotal] },
      { totals: extra.length > 0 ? [total] : [total, EXTRA] },
      { void: file.void?.length ? [] : [VOID] },
    ];
    const discard = this.#random.fraction() < this.#discardChance ? [EXTRA.name] : [];
    if (discard.length > 0) this.#isLossAllowed = true;
    this.#writeFile({ ...file, discard, ...this.#pick(changes) });
  }

  #writeFile(rules: FoldRules): void {
    this.#previousFile = this.#file;
    this.#file = { ...rules, revision: this.#file.revision + 1 };
    this.#filesByRevision.set(this.#file.revision, this.#file);
    const folders = this.#random.fraction() < 0.3 ? [this.#pick(this.#folders)] : this.#folders;
    for (const folder of folders) folder.put(TABLE, this.#pick([this.#file, withSortedKeys(this.#file)]));
    const totals = rules.totals.map((total) => (total === CHANGED ? 'changed' : total.name));
    const content = JSON.stringify({ totals, voids: rules.void?.length, discard: rules.discard });
    this.#history.push(`revision ${this.#file.revision} reaches ${folders.length} of the workers: ${content}`);
  }

  /** Like retention, this stays below both watermarks that the fold reported a while ago. */
  async #deleteOps({ stream, mark, build }: ViewState): Promise<void> {
    const through = lowest(mark.watermark.foldedThrough, (build ?? mark).watermark.foldedThrough) - 1n;
    if (through <= (await this.#rig.opStore.floor(stream))) return;
    this.#hasLastCopy ??= await this.#isExtraSafe();
    this.#rig.opStore.truncate(stream, through);
    this.#history.push(`${stream} loses its ops through ${through}`);
  }

  /** Whether all streams show the extra total, and no worker can have decided to drop it while the log was complete. */
  async #isExtraSafe(): Promise<boolean> {
    const files = [...this.#filesByRevision.values()];
    return (await this.#readStates()).every(({ stream, mark, build }) => {
      const isRemoving = files.some((file) => findRemoval(file, mark.revisions) !== null);
      const isSwitching = build !== null && !hasExtra(build) && this.#views.switching.includes(stream);
      return hasExtra(mark) && !isRemoving && !isSwitching;
    });
  }

  async #cancel(): Promise<void> {
    this.#history.push('the operator cancels');
    this.#views.statesAtCancel = this.#views.states;
    try {
      await this.#pickOperator().cancelRebuild(TABLE);
    } catch (thrown) {
      if (!(thrown instanceof Fault && thrown.code === 'conflict')) throw thrown;
    }
    this.#views.statesAtCancel = null;
  }

  async #erase(): Promise<void> {
    this.#history.push('the operator erases');
    this.#isLossAllowed = true;
    for (const stream of this.#rig.streams) await this.#rig.opStore.erase(stream);
    this.#erasedRides = this.#rig.exact.count;
    for (let call = 0; call < TICKS_MAX; call++) {
      const { isDone } = await this.#pickOperator().erase(TABLE, null);
      if (isDone) return this.#rig.send(1);
    }
    fail('the erasure does not end');
  }

  #deployLastFile(): void {
    this.#history.push(`all workers have revision ${this.#file.revision}`);
    for (const folder of [...this.#folders, this.#rig.tables]) folder.put(TABLE, this.#file);
  }

  /** Sweeps, accepts builds that are held back, and waits until no work is left. */
  async #settle(): Promise<void> {
    for (const worker of this.#workers) worker.sweepNow();
    for (let tick = 0; tick < TICKS_MAX; tick++) {
      const results = await Promise.all(this.#workers.map((worker) => worker.tick()));
      const states = await this.#readStates();
      if (states.some(({ build }) => lackingOpsOf(build) > 0)) {
        this.#isLossAllowed = true;
        await this.#pickOperator().acceptRebuild(TABLE);
      }
      const isIdle = this.#workers.every((worker) => worker.status().pending + worker.status().chores === 0);
      if (isIdle && results.every(({ changes }) => changes === 0)) return;
    }
    fail('the workers do not come to rest');
  }

  /** One race can leave the streams with different totals. A query must then fail, and name a way out that works. */
  async #followAdvice(): Promise<void> {
    const error = await this.#rig.query(NAME).then(() => '', String);
    const [, earlier, next] = /since revision (\d+), and set "revision" to (\d+)/.exec(error) ?? [];
    const file = this.#filesByRevision.get(Number(earlier));
    if (file !== undefined) {
      this.#file = { ...file, revision: Number(next) };
      this.#deployLastFile();
    }
    if (error.includes('run tidemark erase')) await this.#erase();
    await this.#settle();
  }

  async #assertExact(): Promise<void> {
    const states = await this.#readStates();
    for (const { mark } of states) ok(haveSameTotals(mark, states[0]!.mark), 'the definitions differ');
    equal(states.filter(({ build }) => build !== null).length, 0, 'a build is left');
    const shown = definitionIn(states[0]!.mark)!;
    const sent = range(this.#erasedRides, this.#rig.exact.count - 1).map((nth) => 2 ** nth);
    const fares = shown.void === undefined ? sent : sent.filter((fare) => fare >= 100);
    const exact = { count: fares.length, sum: { fare: fares.reduce((sum, fare) => sum + fare) } };
    for (const { name } of shown.totals) {
      const { rows, rebuilding } = await this.#rig.query(name);
      equal(JSON.stringify({ rows, rebuilding }), JSON.stringify({ rows: [exact] }));
    }
  }

  /** Only a deletion may keep the table from following its file, and not if the file is a confirmed removal. */
  async #assertFileApplies(): Promise<void> {
    const streams = await readStreamFacts(this.#rig, this.#rig.streams);
    const canFollow = streams.every(
      ({ shown, floor }) => isRebuildable(shown, floor) || findRemoval(this.#file, shown.revisions)?.isConfirmed,
    );
    if (!canFollow) return;
    for (const { shown } of streams) equal(hasDefinition(shown, this.#file), true, 'the file does not apply');
  }

  async #assertLastCopySurvives(): Promise<void> {
    if (!this.#hasLastCopy || this.#isLossAllowed) return;
    for (const { mark } of await this.#readStates()) ok(hasExtra(mark), 'a last copy was dropped');
  }

  #readStates(): Promise<readonly ViewState[]> {
    return this.#rig.views.marksOf(this.#rig.streams);
  }

  #pickOperator(): FoldOperator {
    const { opStore, time: clock } = this.#rig;
    const worker = this.#pick(this.#workers);
    return new FoldOperator({ opStore, views: this.#views.port, clock, worker, reducers: [eventReducer] });
  }

  #pick<Choice>(choices: readonly Choice[]): Choice {
    return choices[Math.floor(this.#random.fraction() * choices.length)]!;
  }
}

/** Returns the file as Helm would write it. */
function withSortedKeys(file: FoldRules): FoldRules {
  return {
    ...file,
    totals: file.totals.map((total) => ({ ...total, where: total.where && normalizeWhere(total.where) })),
    void: file.void?.map((entry) => ({ ...entry, where: normalizeWhere(entry.where) })),
  };
}

function hasExtra(mark: StoredMark): boolean {
  return definitionIn(mark)?.totals.some(({ name }) => name === EXTRA.name) ?? false;
}

/** Delays each call to the views in simulated time. Most delays are short, and a few are like a paused process. */
class DelayedViews {
  readonly port: Views;
  /** The marks after the last write. */
  states: readonly ViewState[] = [];
  /** The marks when the cancellation that is running began. */
  statesAtCancel: readonly ViewState[] | null = null;
  /** An abandonment was decided before all streams were ready, and took effect afterwards. Nothing prevents that. */
  hasRaced = false;
  /** The streams whose switch is decided, but still delayed. */
  readonly switching: unknown[] = [];
  readonly #sleeping: { readonly wakesAt: number; readonly wake: () => void }[] = [];
  #now = 0;
  #isRunning = false;

  constructor(rig: TableRig, random: SeededRandom, history: string[]) {
    let last = '';
    this.port = new Proxy(rig.views, {
      get: (views, name) => {
        const member: unknown = Reflect.get(views, name);
        if (typeof member !== 'function') return member;
        return async (...args: unknown[]) => {
          const delayMax = random.fraction() < 0.02 ? 200 : 2;
          const decidedOn = this.statesAtCancel ?? this.states;
          if (name === 'switchTo') this.switching.push(args[0]);
          if (this.#isRunning) await this.sleep(delayMax * random.fraction());
          if (name === 'switchTo') this.switching.splice(this.switching.indexOf(args[0]), 1);
          if (name === 'abandonBuild' && areAllReady(this.states, args) && !areAllReady(decidedOn, args))
            this.hasRaced = true;
          const result: unknown = await Reflect.apply(member, views, args);
          if (!['saveMark', 'startBuild', 'switchTo', 'abandonBuild'].includes(String(name))) return result;
          this.states = await views.marksOf(rig.streams);
          const text = this.states.map(describeState).join(' | ');
          if (text !== last) history.push(`  ${text}   ${String(name)}`);
          last = text;
          return result;
        };
      },
    });
  }

  sleep(duration: number): Promise<void> {
    return new Promise((wake) => this.#sleeping.push({ wakesAt: this.#now + duration, wake }));
  }

  /** Wakes one sleeper at a time. Outside of this method, calls have no delay. */
  async runUntil(work: Promise<unknown>): Promise<void> {
    this.#isRunning = true;
    const stop = (): void => void (this.#isRunning = false);
    void work.then(stop, stop);
    while (this.#isRunning) {
      await setImmediate();
      const next = this.#sleeping.sort((a, b) => b.wakesAt - a.wakesAt).pop();
      this.#now = next?.wakesAt ?? this.#now;
      next?.wake();
    }
    await work;
  }
}

/** Whether every stream has caught up with the revision of this build, or shows it. */
function areAllReady(states: readonly ViewState[], [stream, epoch]: readonly unknown[]): boolean {
  const ours = states.find((state) => state.stream === stream)?.build;
  if (!ours || ours.epoch !== epoch) return false;
  return states.every(({ mark, build }) => revisionOf(build?.notes?.caughtUp ? build : mark) === revisionOf(ours));
}

/** `1>2!` is a stream that shows revision 1, and whose build of revision 2 has caught up. */
function describeState({ mark, build }: ViewState): string {
  const shown = String(revisionOf(mark));
  return build === null ? shown : `${shown}>${revisionOf(build)}${build.notes?.caughtUp ? '!' : ''}`;
}
