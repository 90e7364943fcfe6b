import { gunzipSync } from 'node:zlib';
import { MemoryArchive } from '@tidemark/archive/testing';
import { asFault } from '@tidemark/kernel';
import { forgetOps, Gone, type OpForgetting, recover } from '@tidemark/lifetime';
import type { ReadPage } from '@tidemark/op-store';
import type { Op } from '@tidemark/wire';
import { standInOf } from '@tidemark/wire/forget';
import { RawTable } from '../actors/raw.ts';
import { clientOf } from '../dynamo/sim-client.ts';
import { calm } from '../dynamo/weather.ts';
import { SeededChoices } from '../scheduler/choices.ts';
import { Scheduler } from '../scheduler/scheduler.ts';
import type { SimProcess } from '../scheduler/sim-process.ts';
import { Trace } from '../scheduler/trace.ts';
import { anOp, someOps } from '../some-op.ts';
import { Host, type LifetimeMutant, type LifetimeWorld, processOf } from './host.ts';
import { Judge, OTHER } from './judge.ts';
import { type LifetimeCase, oneOf, planOf } from './plan.ts';
import { STREAM, Tables } from './tables.ts';

const STORM_MS = 15_000;
/** No request is on its way for longer. */
const LATE_MS = 30_000;
const RUN_MS_MAX = 600_000;
/** More than any rule of a plan keeps. */
const KEPT_OPS_MAX = 20;

/** Storms, then calm: every op is pushed once more, retention catches up, and a new reader gets the whole log. */
export async function runLifetime(
  one: LifetimeCase,
  seed: number,
  { mutant = {}, traceLines = 0 }: { readonly mutant?: LifetimeMutant; readonly traceLines?: number } = {},
) {
  const scheduler = new Scheduler(new SeededChoices(seed), 'timed', new Trace(traceLines));
  const plan = planOf(one, scheduler.choices);
  const judge = new Judge(plan);
  const tables = new Tables(scheduler, plan);
  const story = new Story({ scheduler, plan, judge, mutant, tables, archive: new MemoryArchive() });
  const { violations, counts } = judge;
  void story.tell().catch((thrown: unknown) => judge.fail(String(thrown)));
  await scheduler.run(() => story.part === null || violations.length > 0 || scheduler.nowMs > RUN_MS_MAX);
  if (story.part !== null) judge.fail(`${story.part} never ends`);
  const { steps, trace } = scheduler;
  return { violations, counts, steps, ops: judge.ops, hash: trace.hash, trace: trace.lines() };
}

/** Clients, the operator and bad luck. */
class Story {
  /** Null when the run is over. */
  part: string | null = 'the storm';
  readonly #world: LifetimeWorld;
  readonly #process: SimProcess;
  readonly #hosts: Host[] = [];
  readonly #pushed: Op[][] = [];
  readonly #actors: Promise<void>[] = [];
  #lives = 0;
  #isStormy = true;

  constructor(world: LifetimeWorld) {
    this.#world = world;
    this.#process = processOf(world, 'a client');
  }

  async tell(): Promise<void> {
    const { plan, judge, tables } = this.#world;
    const log = judge.watch(tables);
    this.#restart(0, 1, 2);
    await this.#push(this.#newOps());
    this.#startClients();
    if (plan.hasOthers) this.#startOthers();
    if (plan.forgets) this.#during(1500, () => this.#forget(this.#choosePerson()));
    this.#during(4000, async () => this.#mishap());
    await this.#process.sleep(STORM_MS);
    if (plan.losesCounter) tables.dynamo.database.put(STREAM, 0n, null);
    if (plan.timeline === 'new tables') await this.#restoreTwice(log);
    else if (plan.timeline === 'same tables') await this.#beginTimeline();
    else await this.#process.sleep(STORM_MS);
    await this.#calmDown();
    this.part = null;
  }

  #startClients(): void {
    const { judge } = this.#world;
    for (const pauseMs of [2000, 3000]) this.#during(pauseMs, () => this.#push(this.#newOps()));
    this.#during(3000, () => this.#push(this.#any(this.#pushed)));
    let cursor = 0n;
    this.#during(400, async () => (cursor = (await this.#pull(cursor)).next));
    this.#during(1000, () => this.#pull(this.#any([...judge.cursors])));
    this.#during(300, () => this.#pull(this.#world.tables.life.floor));
    this.#during(1000, () =>
      this.#ask('fold', async ({ log, timelines }) => {
        await timelines.refresh();
        const after = this.#any([cursor, this.#world.tables.life.floor]);
        return this.#judged(after, async () => ({ ops: [], next: await log.burnedThrough(STREAM, after) }));
      }),
    );
  }

  /** Neither knows of floors, or looks for the newest op. */
  #startOthers(): void {
    const table = new RawTable(clientOf(this.#world.tables.dynamo, processOf(this.#world, OTHER)), STREAM);
    let ops = 0;
    const add = async () => {
      const seq = await table.add();
      await this.#sleep(this.#any([50, 10_000]));
      await table.put(seq, anOp({ opId: `${OTHER}-add-${++ops}` }));
    };
    const transact = async () => {
      const base = await table.counter();
      await table.round([anOp({ opId: `${OTHER}-one-${++ops}` })], { expected: base, base, check: true });
    };
    for (const write of [add, add, transact]) this.#during(1500, () => write().catch(() => {}));
  }

  /** Returns the ids of an op that retention is about to reach, and of any other. */
  #choosePerson(): string[] {
    const ids = this.#world.judge.served.map(([, id]) => id);
    return ids.length === 0 ? [] : [this.#any(ids.slice(-12)), this.#any(ids)];
  }

  /** Like the command, it names only ops in which a reader finds the old value, so no retry repairs the others. */
  #forget(ids: readonly string[]): Promise<unknown> {
    const { judge, plan } = this.#world;
    for (const id of ids) judge.asked.add(id);
    return this.#ask('relay', async ({ parts, log }) => {
      const { tables } = this.#world;
      const ops: OpForgetting[] = [];
      const found: string[] = [];
      for (const [seq, opId] of judge.served.filter(([, id]) => ids.includes(id))) {
        const [seen] = await log.readAhead(STREAM, seq - 1n, 1);
        if (seen?.seq !== seq) continue;
        found.push(opId);
        const standIn = standInOf(opId);
        if (seen.op?.value !== standIn) ops.push({ seq, opId, standIn, values: [0], renames: false });
      }
      const result = await forgetOps(parts, STREAM, ops).catch((thrown: unknown) => {
        // A restored log refuses until it is recovered.
        if (plan.timeline !== undefined && asFault(thrown).message.includes('tidemark log recover')) return null;
        throw thrown;
      });
      if (result !== null && tables === this.#world.tables) for (const id of found) judge.forgotten.add(id);
      return result;
    });
  }

  #expectNoCopies(): void {
    const { archive, judge } = this.#world;
    for (const [name, file] of (archive as MemoryArchive).stored) {
      const text = name.endsWith('.gz') ? gunzipSync(file).toString() : '';
      for (const id of judge.forgotten)
        if (text.includes(JSON.stringify(anOp({ opId: id }).value))) judge.fail(`${name} has the old value of ${id}`);
    }
  }

  #mishap(): void {
    const { scheduler, judge } = this.#world;
    const at = scheduler.choices.pick(this.#hosts.length);
    const { process } = this.#hosts[at]!;
    if (this.part !== 'the pause' && scheduler.chance(0.4)) {
      judge.counts.crash++;
      process.crashAfter(1 + scheduler.choices.pick(40), () => this.#restart(at));
    } else {
      judge.counts.stall++;
      process.pause(scheduler.between([0, 4000]));
    }
  }

  async #restoreTwice(first: ReadonlyMap<bigint, string>): Promise<void> {
    const world = this.#world;
    const { scheduler, plan, judge } = world;
    let [backup, origin] = [world.tables.backup(), first];
    for (let restores = 0; restores < 2; restores++) {
      world.tables = new Tables(scheduler, plan, backup);
      const log = judge.watch(world.tables, origin);
      this.#restart(0, 1, 2);
      await this.#askWhatIsLost();
      await this.#recover();
      await this.#process.sleep(STORM_MS / 2);
      if (scheduler.chance(0.5)) [backup, origin] = [world.tables.backup(), log];
    }
  }

  /** One relay starts with RELAY_RESTORED. It may die during its pause. */
  async #beginTimeline(): Promise<void> {
    this.part = 'the pause';
    this.#world.restored = 'today';
    this.#restart(0);
    await this.#sleep(20_000);
    if (this.#world.scheduler.chance(0.3)) this.#restart(0);
    while (!(await this.#hosts[0]!.call(async () => true))) await this.#sleep(1000);
    await this.#recover();
    await this.#process.sleep(STORM_MS / 2);
  }

  async #recover(): Promise<void> {
    this.part = 'the recovery';
    let after: string | undefined;
    do after = (await this.#ask('relay', ({ parts }) => recover(parts, { after }).catch(() => null))).next ?? undefined;
    while (after !== undefined);
  }

  async #askWhatIsLost(): Promise<void> {
    const { judge } = this.#world;
    for (const cursor of judge.lost.filter((_, nth, { length }) => nth < 2 || nth === length - 1))
      await this.#ask('relay', async ({ timelines }) => judge.told(cursor, await timelines.lostAfter(STREAM, cursor)));
  }

  async #calmDown(): Promise<void> {
    const { tables, judge } = this.#world;
    this.part = 'a request';
    this.#isStormy = false;
    tables.dynamo.weather = calm;
    await Promise.all(this.#actors);
    await this.#process.sleep(LATE_MS);
    await this.#push(this.#pushed.flat());
    if (this.#world.plan.forgets) await this.#forget([...judge.asked]);
    this.part = 'the cut';
    // New relays begin with a scan, which finds what other makes wrote.
    this.#restart(0, 1, 2);
    const isCut = () =>
      tables.ops.size <= KEPT_OPS_MAX && [...tables.ops.keys()].every((seq) => seq > tables.life.floor);
    do await this.#push(this.#newOps()).then(() => this.#process.sleep(5000));
    while (!isCut());
    this.part = 'the last read';
    await this.#askWhatIsLost();
    const ids = new Set<string>();
    for (let after = 0n; after < [...tables.ops.keys()].at(-1)!;) {
      const page = await this.#pull(after);
      for (const { op } of page.ops) ids.add(op.opId);
      after = page.next;
    }
    judge.finish(ids);
    this.#expectNoCopies();
  }

  #newOps(): Op[] {
    this.#pushed.push(someOps(`op-${this.#pushed.length}.`, this.#any([1, 2, 3, 6])));
    return this.#pushed.at(-1)!;
  }

  #push(ops: readonly Op[]): Promise<void> {
    return this.#ask('relay', async ({ log }) => {
      const { judge, tables } = this.#world;
      const { floor } = tables.life;
      for (const [nth, { seq }] of (await log.append(STREAM, ops)).entries())
        judge.answered(ops[nth]!.opId, seq, floor);
    });
  }

  #pull(after: bigint): Promise<ReadPage> {
    return this.#ask('any', ({ log }) => this.#judged(after, () => log.read(STREAM, after, this.#any([1, 5, 50]))));
  }

  async #judged(after: bigint, read: () => Promise<ReadPage>): Promise<ReadPage> {
    try {
      const forgotten = new Set(this.#world.judge.forgotten);
      const page = await read();
      this.#world.judge.read(after, page, forgotten);
      return page;
    } catch (thrown) {
      if (!(thrown instanceof Gone)) throw thrown;
      this.#world.judge.gone(after, thrown.floor);
      return { ops: [], next: thrown.floor };
    }
  }

  /** Until a host answers. */
  async #ask<T>(kind: Host['kind'] | 'any', work: (host: Host) => Promise<T | null>): Promise<T> {
    for (; ; await this.#sleep(1000)) {
      const answer = await this.#any(this.#hosts.filter((host) => kind === 'any' || host.kind === kind)).call(work);
      if (answer !== null) return answer;
    }
  }

  #restart(...places: readonly number[]): void {
    for (const at of places) {
      this.#hosts[at]?.crash();
      this.#hosts[at] = new Host(this.#world, at < 2 ? 'relay' : 'fold', ++this.#lives);
    }
  }

  /** Again and again, while the storm lasts. */
  #during(pauseMsMax: number, act: () => Promise<unknown>): void {
    const repeat = async () => {
      await this.#sleep(pauseMsMax);
      while (this.#isStormy) {
        await act();
        await this.#sleep(pauseMsMax);
      }
    };
    this.#actors.push(repeat());
  }

  #sleep(msMax: number): Promise<void> {
    return this.#process.sleep(this.#world.scheduler.between([1, msMax]));
  }

  #any<T>(all: readonly T[]): T {
    return oneOf(this.#world.scheduler.choices, all);
  }
}
