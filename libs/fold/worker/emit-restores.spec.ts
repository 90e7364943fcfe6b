import { Fault } from '@tidemark/kernel';
import { SeededRandom } from '@tidemark/kernel/testing';
import { EMITTED, EmitRig, emitting } from '../testing/emit.ts';
import { STREAM } from '../testing/projections.ts';
import { aTotal, replacing } from '../testing/totals.ts';

const SEEDS = 60;

/** Version 0 fails a key at `!`. Each later one has records for other entries, and its number ends them. */
function moduleOf(version: number): object {
  const last = [/\d$/, /[1x]$/, /[2x]$/][version % 3]!;
  const emit = ({ data }: { data: { key: string; after: string | null } }) =>
    last.test(data.after!) ? { told: `${data.key}${data.after}/${version}` } : null;
  const fold = (state: string | null, { data }: { data: { add?: string } }) => (state ?? '') + data.add;
  return emitting('', version === 0 ? { emit } : { emit, fold });
}

function recordsOf(rig: EmitRig): { told: string; cause: number }[] {
  const ops = rig.opLog.streams.get(EMITTED)?.ops ?? [];
  return ops.map(({ op }) => ({ told: JSON.parse(op.value!).told, cause: JSON.parse(op.extra).cause.seq }));
}

test('PRJ-5: after any history, kept views emit again exactly the lost records of their code, despite faults', async () => {
  for (let seed = 1; seed <= SEEDS; seed++) {
    const random = new SeededRandom(seed);
    const upTo = (n: number): number => Math.floor(random.fraction() * n);
    const rig = new EmitRig();
    let [version, events] = [0, 0];
    rig.start('worker', moduleOf(version), 'v0');
    for (let step = 0; step < 14; step++) {
      const action = upTo(10);
      if (action === 0) await rig.opStore.erase(EMITTED);
      else if (action <= 2) rig.setFile(STREAM, { revision: 2 + step, totals: [aTotal(`t${step}`)] });
      else if (action === 3) {
        await rig.stop('worker');
        rig.start('worker', moduleOf(++version), `v${version}`);
      }
      await rig.post('abc'[upTo(3)]! + '1122x!'[upTo(6)]!);
      events++;
      await rig.run();
    }
    await rig.stop('worker');
    const before = recordsOf(rig);
    const kept = before.slice(0, upTo(before.length + 1));
    const keptEvents = Math.max(events - upTo(4), ...kept.map(({ cause }) => cause));
    const lost = before.slice(kept.length).filter(({ cause }) => cause <= keptEvents);
    const timelines = rig.restore({ [STREAM]: keptEvents, [EMITTED]: kept.length });
    await rig.announce(STREAM);

    let isCalm = false;
    const disturb = async (): Promise<void> => {
      for (let turns = upTo(20); turns > 0; turns--) await Promise.resolve();
      if (!isCalm && upTo(12) === 0) throw new Fault('unavailable', 'lost');
    };
    const shaky =
      <Args extends unknown[], Result>(call: (...args: Args) => Promise<Result>) =>
      (...args: Args) =>
        disturb().then(() => call(...args).finally(disturb));
    const { opStore, views: store } = rig;
    const views = replacing(store, {
      apply: shaky(store.apply.bind(store)),
      saveMark: shaky(store.saveMark.bind(store)),
      startBuild: shaky(store.startBuild.bind(store)),
      switchTo: shaky(store.switchTo.bind(store)),
    });
    const emitLog = replacing(opStore, { append: shaky(opStore.append.bind(opStore)) });
    const log = { info() {}, warn: jest.fn() };
    const options = { views, timelines, log, openEmitLog: async () => emitLog };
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

    const due = lost.filter(({ told }) => told.endsWith(`/${version}`));
    const byKey = (records: typeof before) => Map.groupBy(records, ({ told }) => told[0]);
    expect({ seed, records: byKey(recordsOf(rig)) }).toEqual({ seed, records: byKey([...kept, ...due]) });
    const isWarned = log.warn.mock.calls.some(([, message]) => message.includes('other code or voids'));
    expect({ seed, isSilent: due.length < lost.length && !isWarned }).toEqual({ seed, isSilent: false });
  }
}, 60_000);
