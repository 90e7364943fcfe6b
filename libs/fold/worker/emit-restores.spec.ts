import { Fault } from '@tidemark/kernel';
import { SeededRandom } from '@tidemark/kernel/testing';
import { EMITTED, EmitRig, disturbedBy, emitting } from '../testing/emit.ts';
import { STREAM } from '../testing/projections.ts';
import { aTotal, replacing } from '../testing/totals.ts';

const SEEDS = 60;

interface Told {
  readonly told: string;
  readonly cause: number;
}

/** Each version has records for other entries, and its number ends them. */
function toldBy(version: number, key: string, state: string): string | null {
  return [/\d$/, /[1x]$/, /[2x]$/][version % 3]!.test(state) ? `${key}${state}/${version}` : null;
}

/** Version 0 fails a key at `!`. */
function moduleOf(version: number): object {
  const emit = ({ data }: { data: { key: string; after: string | null } }) => {
    const told = toldBy(version, data.key, data.after!);
    return told === null ? null : { told };
  };
  const fold = (state: string | null, { data }: { data: { add?: string } }) => (state ?? '') + data.add;
  return emitting('', version === 0 ? { emit } : { emit, fold });
}

/** Returns the records of that version for all these events. */
function judge(version: number, entries: readonly string[]): Told[] {
  const states = new Map<string, string>();
  return entries.flatMap(([key, add], at) => {
    const state = (states.get(key!) ?? '') + add;
    states.set(key!, state);
    const told = version === 0 && state.includes('!') ? null : toldBy(version, key!, state);
    return told === null ? [] : [{ told, cause: at + 1 }];
  });
}

function recordsOf(rig: EmitRig): Told[] {
  const ops = rig.opLog.streams.get(EMITTED)?.ops ?? [];
  return ops.map(({ op }) => ({ told: JSON.parse(op.value!).told, cause: JSON.parse(op.extra).cause.seq }));
}

test('PRJ-5: after any history, kept views judge again from the first lost record, despite faults', async () => {
  for (let seed = 1; seed <= SEEDS; seed++) {
    const random = new SeededRandom(seed);
    const upTo = (n: number): number => Math.floor(random.fraction() * n);
    const rig = new EmitRig();
    let version = 0;
    const entries: string[] = [];
    let eventsOfFirstVersion = 0;
    rig.start('worker', moduleOf(version), 'v0');
    for (let step = 0; step < 14; step++) {
      const action = upTo(10);
      if (action === 0) await rig.opStore.erase(EMITTED);
      else if (action <= 2) rig.setFile(STREAM, { revision: 2 + step, totals: [aTotal(`t${step}`)] });
      else if (action === 3) {
        await rig.stop('worker');
        rig.start('worker', moduleOf(++version), `v${version}`);
      }
      entries.push('abc'[upTo(3)]! + '1122x!'[upTo(6)]!);
      if (version === 0) eventsOfFirstVersion++;
      await rig.post(entries.at(-1)!);
      await rig.run();
    }
    await rig.stop('worker');
    const before = recordsOf(rig);
    const kept = before.slice(0, upTo(before.length + 1));
    const keptEvents = Math.max(entries.length - upTo(4), ...kept.map(({ cause }) => cause));
    const lost = before.slice(kept.length).filter(({ cause }) => cause <= keptEvents);
    const timelines = rig.restore({ [STREAM]: keptEvents, [EMITTED]: kept.length });
    await rig.announce(STREAM);

    const hasFailedKeys = version === 0;
    const wasHeldBack = (key: string, cause: number) => hasFailedKeys && entries.slice(0, cause).includes(`${key}!`);
    if (upTo(4) === 0) version++;
    let isCalm = false;
    const disturb = async (): Promise<void> => {
      for (let turns = upTo(20); turns > 0; turns--) await Promise.resolve();
      if (!isCalm && upTo(12) === 0) throw new Fault('unavailable', 'lost');
    };
    const shaky = disturbedBy(disturb);
    const { opStore, views: store } = rig;
    const views = replacing(store, {
      apply: shaky(store.apply.bind(store)),
      saveMark: shaky(store.saveMark.bind(store)),
      startBuild: shaky(store.startBuild.bind(store)),
      switchTo: shaky(store.switchTo.bind(store)),
    });
    const emitLog = replacing(opStore, { append: shaky(opStore.append.bind(opStore)) });
    const options = { views, timelines, openEmitLog: async () => emitLog };
    const workers = ['x', 'y'].map((workerId) => rig.start(workerId, moduleOf(version), `v${version}`, options));
    await Promise.all(
      workers.map(async ({ worker }) => {
        for (let tick = 0; tick < 25; tick++) await worker.tick();
      }),
    );
    isCalm = true;
    await rig.run();
    // If the response to a switch was lost, nothing else wakes the new epoch of an idle stream.
    workers[0]!.worker.sweepNow();
    await rig.run();

    // A key that has failed catches up alone.
    const isOfAll = ({ told, cause }: Told): boolean => told.endsWith('/0') || cause > eventsOfFirstVersion;
    const isDue = ({ told, cause }: Told): boolean =>
      wasHeldBack(told[0]!, cause) ||
      lost.some((record) => record.cause <= cause && (isOfAll(record) || record.told[0] === told[0]));
    const due = judge(version, entries.slice(0, keptEvents)).filter(isDue);
    const byKey = (records: Told[]) => Map.groupBy(records, ({ told }) => told[0]);
    expect({ seed, records: byKey(recordsOf(rig)) }).toEqual({ seed, records: byKey([...kept, ...due]) });
  }
}, 60_000);
