import type { FoldTimelines } from '../epochs/restores.ts';
import type { Projection } from '../projections/projection.ts';
import { ACCOUNT, type Deployed, type Entry, ProjectionRig } from './projections.ts';

export const EMITTED = '0.account_emitted';

/** A module whose `account` emits its key, its new state and `code` whenever a digit is added. */
export function emitting(code = '', members: Partial<Projection<string, Entry>> = {}): object {
  const emit: Projection<string, Entry>['emit'] = ({ data: { key, after } }) =>
    after !== null && /\d$/.test(after) ? { told: `${key}${after}${code}` } : null;
  return { projections: [{ ...ACCOUNT, emit, ...members }] };
}

export const SILENT = { projections: [ACCOUNT] };

/** It has records where `emitting()` has none, so the op ids do not hide a repeat of history. */
export const LETTERS = {
  emit: ({ data }: { data: { key: string; after: string | null } }) => ({ told: `${data.key}${data.after}+` }),
};

export function voidOf(add: string) {
  return { where: JSON.stringify({ add }), arrivedFrom: null, arrivedTo: '9999-01-01T00:00:00.000Z' };
}

/** Returns a wrapper that awaits `disturb` before and after each call. */
export function disturbedBy(disturb: () => Promise<void>) {
  return <Args extends unknown[], Result>(call: (...args: Args) => Promise<Result>) =>
    (...args: Args): Promise<Result> =>
      disturb().then(() => call(...args).finally(disturb));
}

export class EmitRig extends ProjectionRig {
  /** Returns a rig whose worker `old` has folded these entries. */
  static async running(entries: string, module = emitting()): Promise<EmitRig> {
    const rig = new EmitRig();
    rig.start('old', module, 'a');
    await rig.send(entries);
    return rig;
  }

  /** Returns what `told` does afterwards. */
  async send(entries: string): Promise<string> {
    await this.post(entries);
    await this.run();
    return this.told();
  }

  async stopAll(): Promise<void> {
    for (const workerId of this.living.keys()) await this.stop(workerId);
  }

  /** Replaces all workers, as on one host. `entries` arrive while none runs. */
  async restart(module: object, digest: string, entries?: string): Promise<Deployed> {
    await this.stopAll();
    if (entries) await this.post(entries);
    const deployed = this.start(digest, module, digest);
    await this.run();
    return deployed;
  }

  /** Paused projections wait before each attempt, so this takes more turns. */
  override async run(): Promise<void> {
    for (let round = 0; round < 3; round++) await super.run();
  }

  /** Begins a timeline in which these streams have only so many ops. Returns it as a worker's option. */
  restore(counts: Readonly<Record<string, number>>): FoldTimelines {
    const base = 1_000_000n;
    for (const [stream, { ops, seqs }] of this.opLog.streams) {
      for (const { op } of ops.splice(counts[stream] ?? ops.length)) seqs.delete(op.opId);
      this.opStore.givenHeads.set(stream, base);
    }
    const endOf = (stream: string): bigint =>
      this.opLog.streams.get(stream)?.ops.findLast(({ seq }) => seq < base)?.seq ?? this.opLog.erased.get(stream) ?? 0n;
    // Only the fold takes the base for the head of a stream.
    const readEnds = this.opStore.ends.bind(this.opStore);
    this.opStore.ends = async (streams) =>
      (await readEnds(streams)).map((end) => (end.head === base ? { ...end, head: endOf(end.stream) } : end));
    return {
      base,
      refresh: async () => {},
      jumps: async (stream, after) => (after < base ? [[endOf(stream) + 1n, base]] : []),
      lostAfter: async (stream, cursor) => (cursor > endOf(stream) && cursor < base ? endOf(stream) : null),
    };
  }

  /** The records of `emitting` in the order of the log, separated by spaces. */
  told(stream = EMITTED): string {
    const ops = this.opLog.streams.get(stream)?.ops ?? [];
    return ops.map(({ op }) => JSON.parse(op.value!).told).join(' ');
  }
}
