import { Fault } from '@tidemark/kernel';
import type { SeenOp } from '@tidemark/op-store';
import type { Member, RegisterChange, Views } from '@tidemark/views';
import type { GapReason } from '@tidemark/wire';
import { type EpochTotals, gapEvents } from './epoch-totals.ts';
import { GAPS } from './gaps.ts';
import type { Groups } from './group-cache.ts';
import { BODY, type Event, type Group, type Placed, type Total } from './total.ts';

export interface TallyOptions {
  readonly views: Pick<Views, 'registers' | 'apply'>;
  readonly stream: string;
  readonly epoch: number;
  readonly totals: EpochTotals;
  /** They hold every event below the first one that is added. So must the stored totals. */
  readonly groups: Groups;
}

/**
 * Adds the next ops of a log to the totals of an epoch. A total is one register: the result for the log up to a seq,
 * and the highest seq stays. Any two workers that reach the same seq write the same bytes, so no transaction is needed
 * (TOT-2).
 */
export class Tally {
  readonly groups: Groups;
  /** How many gaps the added events have, without those that rollups repeat. */
  readonly gaps = new Map<GapReason, number>();
  readonly #options: TallyOptions;
  /** The groups of each total that are ahead of the store. */
  readonly #unwritten = new Map<Total, Group[]>();
  #isSorted = true;

  constructor(options: TallyOptions) {
    this.#options = options;
    this.groups = options.groups;
  }

  /** How many groups are ahead of the store. */
  get unwritten(): number {
    return [...this.#unwritten.values()].reduce((sum, { length }) => sum + length, 0);
  }

  /**
   * `ops` must be all ops that follow those of the last call, in ascending order. An op that is left out can never be
   * added.
   */
  async add(ops: readonly SeenOp[]): Promise<void> {
    const { totals } = this.#options;
    this.groups.ops += ops.length;
    const events = ops.map((seen) => totals.eventOf(seen)).filter((event) => event !== null);
    for (const total of totals.all.values()) {
      const places = events.map((event) => total.place(event));
      await this.#addTo(total, events, places);
      const kept = totals.kept.get(total.rule.name);
      if (kept) await this.#addTo(GAPS, events, Array<Placed>(events.length).fill(kept));
      const gaps = gapEvents(total, events, places);
      if (!totals.rollups.has(total.rule.name))
        for (const { reason } of gaps) this.gaps.set(reason, (this.gaps.get(reason) ?? 0) + 1);
      if (gaps.length > 0)
        await this.#addTo(
          GAPS,
          gaps,
          gaps.map((gap) => GAPS.place(gap)),
        );
    }
  }

  /** Stores up to `max` of the groups that have changed. After a fault the tally is of no further use. */
  async write(max = Infinity): Promise<void> {
    const { views, stream, epoch } = this.#options;
    const changes: RegisterChange[] = [];
    for (const [total, groups] of this.#unwritten) {
      // Neighbours share the pages of an index. The lowest id comes last, where taking it costs nothing.
      if (!this.#isSorted) groups.sort((a, b) => (a.id < b.id ? 1 : -1));
      while (groups.length > 0 && changes.length < max) {
        const group = groups.pop()!;
        group.isStored = true;
        changes.push(changeOf(total, group));
      }
    }
    this.#isSorted = true;
    if (changes.length > 0) await views.apply(stream, epoch, changes);
  }

  async #addTo(total: Total, events: readonly Event[], places: readonly (Placed | null)[]): Promise<void> {
    const { views, stream, epoch } = this.#options;
    const { name } = total.rule;
    const known = this.groups.of(name);
    const groups = places.map((placed) => placed && known.get(placed.id));
    const unknown = new Set(places.filter((_, nth) => groups[nth] === undefined).map((placed) => placed!.id));
    const stored = unknown.size === 0 ? null : await views.registers(stream, epoch, name, BODY, [...unknown]);
    const unwritten = this.#unwritten.get(total) ?? [];
    this.#unwritten.set(total, unwritten);
    this.#isSorted = false;
    for (const [nth, placed] of places.entries()) {
      if (placed === null) continue;
      let group = groups[nth] ?? known.get(placed.id);
      if (group === undefined) {
        const member = stored?.get(placed.id);
        group = member === undefined ? total.begin(placed) : this.#groupOf(total, placed.id, member);
        this.groups.add(name, group);
      }
      const event = events[nth]!;
      // Another worker, or one that died before it saved the mark, has counted this far.
      if (event.seq <= group.through) continue;
      total.add(group, event, placed);
      if (group.isStored) unwritten.push(group);
      group.isStored = false;
    }
  }

  #groupOf(total: Total, id: string, { value, version }: Member): Group {
    try {
      return total.groupOf(id, value, version.seq);
    } catch (cause) {
      const named = `${JSON.stringify(total.rule.name)} ${JSON.stringify(id)} of stream ${JSON.stringify(this.#options.stream)}`;
      throw new Fault('corrupt', `the stored total ${named} is damaged: rebuild the stream`, { cause });
    }
  }
}

function changeOf(total: Total, group: Group): RegisterChange {
  return {
    effect: 'register',
    kind: total.rule.name,
    id: group.id,
    field: BODY,
    shape: 'register',
    member: '',
    value: total.bodyOf(group),
    rule: 'higher',
    version: { rank: 0n, lamport: group.through, site: 0n, seq: group.through },
  };
}
