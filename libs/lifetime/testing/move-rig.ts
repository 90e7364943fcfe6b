import { SeededRandom } from '@tidemark/kernel/testing';
import type { MoveMark, OpStore } from '@tidemark/op-store';
import { someOps } from '@tidemark/op-store/testing';
import type { MoveEnd } from '../move/ends.ts';
import { type Moved, moveLog, type MoveOptions } from '../move/move.ts';
import { Gone } from '../read/whole-log.ts';
import { Timelines } from '../restore/timelines.ts';
import { type OpenPlace, type Place, Rig } from './rig.ts';

export type End = MoveEnd & OpenPlace;

/** An installation, and the empty store that it moves to. */
export class MoveRig {
  from: Rig;
  readonly to: Place;
  readonly #random = new SeededRandom(2);

  constructor(from: Rig, to: Place) {
    this.from = from;
    this.to = to;
  }

  static async between(from: Place, to: Place): Promise<MoveRig> {
    return new MoveRig(await new Rig(from).open(), to);
  }

  /** As a new process opens it. The time that a seal waits for the relays passes at once. */
  async end(place: Place, name: string): Promise<End> {
    const { time } = this.from;
    const opened = await place.open(time);
    const drain = opened.transfer.drain.bind(opened.transfer);
    opened.transfer.drain = () => drain().then(() => time.advance(30_000));
    return { ...opened, name };
  }

  source(): Promise<End> {
    return this.end(this.from.place, 'the old store');
  }

  target(): Promise<End> {
    return this.end(this.to, 'the new store');
  }

  /** One run, to its end unless the options say otherwise. */
  async move(options: Partial<MoveOptions> = {}): Promise<Moved> {
    const [source, target] = [options.source ?? (await this.source()), options.target ?? (await this.target())];
    return moveLog({ random: this.#random, finishes: true, ...options, source, target });
  }

  /** A relay on the new store, with the same archive. */
  moved(): Promise<Rig> {
    return this.from.beside(this.to);
  }
}

/** All that clients and operators can learn of these streams. */
export async function seenOf(rig: Rig, streams: readonly string[]): Promise<unknown[]> {
  const timelines = new Timelines(rig.parts);
  await timelines.refresh();
  const seen: unknown[] = [];
  for (const stream of streams) {
    const ids = someOps(12).map(({ opId }) => rig.log.seqOf(stream, opId));
    seen.push({
      stream,
      ids: await Promise.all(ids),
      ops: await opsOf(rig.log, stream),
      head: await rig.log.head(stream),
      floor: await rig.log.floor(stream),
      life: await rig.parts.lifetime.stream(stream),
      jumps: await timelines.jumps(stream, 0n),
      lostAfter: await timelines.lostAfter(stream, 11n),
    });
  }
  return seen;
}

async function opsOf(log: OpStore, stream: string): Promise<unknown[]> {
  const seen: unknown[] = [];
  for (let after = 0n; ;) {
    try {
      const { ops, next } = await log.read(stream, after, 100);
      if (next === after) return seen;
      seen.push(...ops);
      after = next;
    } catch (thrown) {
      if (!(thrown instanceof Gone)) throw thrown;
      seen.push(thrown.message);
      after = thrown.floor;
    }
  }
}

export class Killed extends Error {}

/**
 * The store, but `before` runs ahead of each write of a move to it, with its name or the state of its mark. If that
 * throws, the write is not sent.
 */
export function beforeWrites(end: End, before: (write: string) => unknown): End {
  const watched = <T extends object>(store: T, isWrite: (name: string) => boolean): T =>
    new Proxy(store, {
      get(_, name: string) {
        const call = (Reflect.get(store, name) as (...given: unknown[]) => unknown).bind(store);
        if (name === 'filler')
          return (mark: unknown) => watched(call(mark) as object, (method) => method !== 'assertHolds');
        if (!isWrite(name)) return call;
        return async (...given: unknown[]) => {
          await before(name === 'saveMark' ? (given[0] as MoveMark).state : name);
          return call(...given);
        };
      },
    });
  return { ...end, transfer: watched(end.transfer, (name) => name === 'saveMark') };
}
