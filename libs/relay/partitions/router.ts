import type { Delivery } from '@tidemark/broker';
import { type Clock, type Logger, type Random, SPLIT_FOR_GOOD, highest } from '@tidemark/kernel';
import { type ConsumerStore, Layouts, type OpStore, copyConsumers } from '@tidemark/op-store';
import {
  type EventEnvelope,
  type Layout,
  type Op,
  type ReusedId,
  decodeEvent,
  idempotencyKey,
  layoutName,
  layoutOp,
  parsePartitionName,
  partitionName,
  partitionNames,
  partitionOfKey,
  tenantOfQueue,
} from '@tidemark/wire';
import { tableStreamOf } from '../event-op.ts';

export interface RouterOptions {
  readonly opStore: Pick<OpStore, 'append' | 'head' | 'ends' | 'read' | 'readAhead' | 'seqOf'> & {
    base(): bigint;
    /** For each event, the seq with which an append would call it `existing`, or null. */
    seqsOfEvents(stream: string, ops: readonly Op[]): Promise<readonly (bigint | null)[]>;
    /** True if the log is a restored copy, and its archive may have a layout that it lacks. */
    awaitsRecovery(): Promise<boolean>;
  };
  readonly consumers: Pick<ConsumerStore, 'ofStream' | 'save'>;
  readonly clock: Clock;
  readonly random: Random;
  readonly log: Pick<Logger, 'warn'>;
}

/** Why a table cannot be split now. Everybody may read a warning, so only the log names the stream. */
export interface SplitObstacle {
  readonly stream: string;
  readonly reason: string;
}

/** A warning ends when its cause has not been seen for this long. */
const WARNING_MS = 60_000;
/** The time that a changed table file may take to reach every ingest. */
const ROLLOUT_MS = 120_000;
const IN_USE = 'a stream already has a name that its partitions need: if nothing uses that stream, export and erase it';
const UNRECOVERED = 'the log is a restored copy: run tidemark log recover';

/**
 * Decides which stream of its table an event goes to, and splits tables. Only the stored layout counts: the number in
 * a table's file merely chooses a queue (PAR-2).
 */
export class Router {
  readonly #options: RouterOptions;
  readonly #layouts: Layouts;
  /** When this process first saw each layout. */
  readonly #splitAtMs = new Map<string, number>();
  readonly #warnings = new Map<string, { readonly text: string; readonly untilMs: number }>();

  constructor(options: RouterOptions) {
    this.#options = options;
    this.#layouts = new Layouts(options.opStore, () => options.opStore.base());
  }

  async layoutOf(table: string): Promise<Layout | null> {
    const layout = await this.#layouts.of(table);
    if (layout === null || this.#splitAtMs.has(table)) return layout;
    this.#splitAtMs.set(table, this.#options.clock.now());
    this.#warnings.delete(table);
    return layout;
  }

  /** The same for every delivery of an event, and for all events with one id (PAR-1). */
  partitionOf({ topic, body, seq }: Omit<Delivery, 'attempt'>, { partitions }: Layout): string {
    const queue = parsePartitionName(topic.queueName);
    if (queue?.partitions === partitions) return topic.queueName;
    const [table, event] = [tableStreamOf(topic), eventIn(body)];
    if (event?.entity != null)
      this.#warn(table, table, `a table has ${partitions} partitions, and its file has "entity": ${SPLIT_FOR_GOOD}`);
    else if (queue !== null || Date.parse(event?.receivedTimestamp ?? '') > this.#splitAtMs.get(table)! + ROLLOUT_MS) {
      const what = `a table has ${partitions} partitions (final), and is slower because ingest uses ${queue?.partitions ?? 'none'}`;
      // An event does not show whether its table is ordered.
      const unless = queue === null ? `, unless that has "ordered": ${SPLIT_FOR_GOOD}` : '';
      this.#warn(table, table, `${what}: write "partitions": ${partitions} into its file${unless}`);
    }
    if (event?.id == null) return partitionName(table, 1 + Number(seq % BigInt(partitions)), partitions);
    return partitionOfKey(table, idempotencyKey(tenantOfQueue(topic.queueName), topic.table, event.id), partitions);
  }

  /** Returns the seq of each event in the table's old stream, or null if it is not there. */
  async oldSeqsOf(table: string, { through }: Layout, ops: readonly Op[]): Promise<readonly (bigint | null)[]> {
    const { opStore } = this.#options;
    const [end] = await opStore.ends([table]);
    return highest(through, end!.head) > end!.erasedThrough ? opStore.seqsOfEvents(table, ops) : ops.map(() => null);
  }

  /** Returns the table's op with this id, from whichever stream has it. Null if there is none, or it cannot be read. */
  async findEvent(table: string, { key, opId }: Pick<ReusedId, 'key' | 'opId'>): Promise<Op | null> {
    const { opStore } = this.#options;
    const layout = await this.layoutOf(table);
    for (const stream of layout === null ? [table] : [partitionOfKey(table, key, layout.partitions), table]) {
      const seq = await opStore.seqOf(stream, opId);
      const [found] = seq === null ? [] : await opStore.readAhead(stream, seq - 1n, 1);
      if (found?.op?.opId === opId) return found.op;
    }
    return null;
  }

  /**
   * Does nothing if the table has a layout or an obstacle. The caller must have stored all events that any relay may
   * still append to the old stream. Idempotent.
   */
  async split(table: string, partitions: number): Promise<void> {
    const { opStore } = this.#options;
    if ((await this.layoutOf(table)) !== null || (await this.obstacleTo(table, partitions)) !== null) return;
    // Before the layout, so that retention never sees a partition's ops without the consumers that need them.
    await copyConsumers(this.#options, table, partitions);
    await opStore.append(layoutName(table), [layoutOp({ partitions, through: await opStore.head(table) })]);
  }

  /** Only meaningful if the table still has no layout afterwards. */
  async obstacleTo(table: string, partitions: number): Promise<SplitObstacle | null> {
    const { opStore } = this.#options;
    if (await opStore.awaitsRecovery()) return { stream: table, reason: UNRECOVERED };
    const ends = await opStore.ends([layoutName(table), ...partitionNames(table, partitions)]);
    for (const { stream, head, erasedThrough } of ends) {
      if (head <= erasedThrough) continue;
      // After a failover that lost the layout, relays use their cached one until they notice the new timeline.
      const [first] = opStore.base() > 0n ? await opStore.readAhead(stream, erasedThrough, 1) : [];
      const isOurs = first?.op?.domain === 'event' && first.op.site === 0n && first.seq > opStore.base();
      if (!isOurs || stream === layoutName(table)) return { stream, reason: IN_USE };
    }
    return null;
  }

  noteRefusal(table: string, { stream, reason }: SplitObstacle): void {
    this.#warn(table, stream, `a table is not split, and its new events wait in their queues, because ${reason}`);
  }

  warnings(): string[] {
    const current = [...this.#warnings.values()].filter(({ untilMs }) => this.#options.clock.monotonic() < untilMs);
    return [...new Set(current.map(({ text }) => `${text}; the log of the relay names the stream`))];
  }

  #warn(table: string, stream: string, text: string): void {
    const nowMs = this.#options.clock.monotonic();
    if (nowMs >= (this.#warnings.get(table)?.untilMs ?? -Infinity)) this.#options.log.warn({ stream }, text);
    this.#warnings.set(table, { text, untilMs: nowMs + WARNING_MS });
  }
}

/** Null for a body that is no event. It becomes a dead letter in whichever partition. */
export function eventIn(body: Uint8Array): EventEnvelope | null {
  try {
    return decodeEvent(body);
  } catch {
    return null;
  }
}
