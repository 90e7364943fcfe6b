import type { Broker, QueueConsumer, Delivery, Topic } from '@tidemark/broker';
import { type BackoffShape, type Clock, asFault, backoffMs } from '@tidemark/kernel';
import type { AppendOutcome } from '@tidemark/op-store';
import { tableOfRejects } from '@tidemark/tables';
import { type Layout, type Op, decodeMarker, encodeMarker, parsePartitionName, tenantOfQueue } from '@tidemark/wire';
import { tableStreamOf } from '../event-op.ts';
import { type Repeat, findFalseRejects, keepReusedIds } from '../reused-ids.ts';
import { StreamIntake, type StreamIntakeOptions, withAppend } from '../stream-intake.ts';
import type { Router } from './router.ts';

export interface TableIntakeOptions extends StreamIntakeOptions {
  readonly router: Router;
  readonly broker: Pick<Broker, 'publish'>;
  readonly clock: Clock;
}

type Term = readonly [mayGoOn: () => Promise<boolean>, signal: AbortSignal];

const RETRY: BackoffShape = { baseMs: 50, ceilingMs: 2000 };
const MARKER_EVERY_MS = 10_000;
/** Stands for the seq of a repeat that is in the table's old stream, and so has none in its partition. */
const IN_OLD_STREAM = 0n;

/**
 * Stores the events that one queue has of one table, for one term of the lease. Without partitions they all go to the
 * table's stream. A table is split when the first event arrives in the queue of a partition:
 *
 *     partition's queue   event ── waits for the layout ─────────────────────────────▶ partition
 *                           │ publishes
 *     tenant's queue      earlier events ─▶ old stream;  marker ─▶ layout;  later events ─▶ partitions
 *
 * The marker fixes which events belong to the old stream, and they are stored before the layout is. So whatever a
 * paused relay still appends there is a repeat.
 */
export class TableIntake {
  readonly #topic: Topic;
  readonly #table: string;
  readonly #consumer: Pick<QueueConsumer, 'deadLetter' | 'nak'>;
  readonly #options: TableIntakeOptions;
  readonly #streams = new Map<string, StreamIntake>();
  #requestAtMs = -Infinity;

  constructor(topic: Topic, consumer: Pick<QueueConsumer, 'deadLetter' | 'nak'>, options: TableIntakeOptions) {
    this.#topic = topic;
    this.#table = tableStreamOf(topic);
    this.#consumer = consumer;
    this.#options = options;
  }

  /** Like {@link StreamIntake.store}. */
  async store(deliveries: readonly Delivery[], ...term: Term): Promise<readonly Delivery[] | null> {
    const at = deliveries.findIndex(({ body }) => decodeMarker(body) !== null);
    const marker = deliveries[at];
    if (marker === undefined) return this.#storeEvents(deliveries, term);
    const before = await this.#storeEvents(deliveries.slice(0, at), term);
    const split = () => this.#options.router.split(this.#table, decodeMarker(marker.body)!);
    if (before === null || (await this.#retry(split, term)) === null) return null;
    const behind = await this.store(deliveries.slice(at + 1), ...term);
    return behind && [...before, marker, ...behind];
  }

  async #storeEvents(events: readonly Delivery[], term: Term): Promise<readonly Delivery[] | null> {
    const table = tableOfRejects(this.#topic.table);
    if (table === null) return this.#route(events, term);
    const stream = tableStreamOf({ ...this.#topic, table });
    const dropped = await this.#retry(() => findFalseRejects(this.#options.router, stream, events), term);
    if (dropped === null) return null;
    const kept = events.filter((event) => !dropped.has(event));
    const stored = await this.#route(kept, term);
    return stored && [...stored, ...dropped];
  }

  async #route(events: readonly Delivery[], term: Term): Promise<readonly Delivery[] | null> {
    if (events.length === 0) return events;
    // Read after the fetch: another relay may have handled a marker that came before these events.
    const layout = await this.#retry(() => this.#readLayout(), term);
    if (layout === null) return null;
    if (layout === 'none') return this.#intakeOf(this.#table, null).store(events, ...term);
    const batches = Map.groupBy(events, (event) => this.#options.router.partitionOf(event, layout));
    const stores = [...batches].map(([stream, batch]) => this.#intakeOf(stream, layout).store(batch, ...term));
    // No append may outlast the term, even if another one fails.
    await Promise.allSettled(stores);
    const settled = await Promise.all(stores);
    return settled.every((batch) => batch !== null) ? settled.flat() : null;
  }

  /** Returns null while the events must wait for the split. */
  async #readLayout(): Promise<Layout | 'none' | null> {
    const layout = await this.#options.router.layoutOf(this.#table);
    const queue = parsePartitionName(this.#topic.queueName);
    if (layout !== null || queue === null) return layout ?? 'none';
    if (this.#options.clock.monotonic() >= this.#requestAtMs) await this.#requestSplit(queue.partitions);
    return null;
  }

  async #requestSplit(partitions: number): Promise<void> {
    const { router, broker, clock, log } = this.#options;
    const obstacle = await router.obstacleTo(this.#table, partitions);
    this.#requestAtMs = clock.monotonic() + MARKER_EVERY_MS;
    if ((await router.layoutOf(this.#table)) !== null) return;
    if (obstacle !== null) return router.noteRefusal(this.#table, obstacle);
    const topic = { ...this.#topic, queueName: tenantOfQueue(this.#topic.queueName) };
    // The queue keeps one of the markers that all partitions publish.
    const idempotencyKey = `split/${this.#table}/${partitions}/${Math.floor(clock.now() / MARKER_EVERY_MS)}`;
    const outcome = await broker.publish(topic, encodeMarker(partitions), { idempotencyKey });
    if ('detail' in outcome)
      log.warn({ stream: this.#table, error: outcome.detail }, "the split waits for the tenant's queue: retrying");
  }

  /** Repeats the attempt while it throws or returns null. Returns null if the term ends first. */
  async #retry<T>(attempt: () => Promise<T | null>, [mayGoOn, signal]: Term): Promise<T | null> {
    const { log, sleeper, random } = this.#options;
    for (let attempts = 0; ; attempts++) {
      try {
        const result = await attempt();
        if (result !== null) return result;
      } catch (thrown) {
        log.warn({ stream: this.#table, error: asFault(thrown).message }, 'append of events failed: retrying');
      }
      await sleeper.sleep(backoffMs(attempts, RETRY, random), signal);
      if (signal.aborted || !(await mayGoOn())) return null;
    }
  }

  #intakeOf(stream: string, layout: Layout | null): StreamIntake {
    const known = this.#streams.get(stream);
    if (known !== undefined) return known;
    const { opStore, streamEnds } = this.#options;
    const intake = new StreamIntake(stream, this.#consumer, {
      ...this.#options,
      opStore: layout === null ? opStore : withAppend(opStore, (_, ops) => this.#appendNew(stream, ops, layout)),
      // They describe the numbers of the stream's own queue.
      streamEnds: layout === null || stream === this.#topic.queueName ? streamEnds : undefined,
      checkRepeats: (repeats) => this.#checkRepeats(stream, repeats, layout),
    });
    this.#streams.set(stream, intake);
    return intake;
  }

  async #checkRepeats(stream: string, repeats: readonly Repeat[], layout: Layout | null): Promise<void> {
    const { opStore, router, log } = this.#options;
    const own = repeats.filter(({ seq }) => seq !== IN_OLD_STREAM);
    let rejects = await keepReusedIds(opStore, stream, own);
    const others = repeats.filter(({ seq }) => seq === IN_OLD_STREAM);
    if (layout !== null && others.length > 0) {
      const ops = others.map(({ op }) => op);
      const seqs = await router.oldSeqsOf(this.#table, layout, ops);
      const old = others.flatMap((repeat, at) => (seqs[at] == null ? [] : { ...repeat, seq: seqs[at] }));
      rejects += await keepReusedIds(opStore, this.#table, old);
    }
    if (rejects > 0)
      log.warn({ stream: this.#table, rejects }, 'records reuse the ids of stored records: they are kept as rejects');
  }

  /** Appends the ops that the old stream lacks. */
  async #appendNew(partition: string, ops: readonly Op[], layout: Layout): Promise<AppendOutcome[]> {
    const oldSeqs = await this.#options.router.oldSeqsOf(this.#table, layout, ops);
    const fresh = ops.filter((_, at) => oldSeqs[at] === null);
    const outcomes = (fresh.length === 0 ? [] : await this.#options.opStore.append(partition, fresh)).values();
    return oldSeqs.map((seq) => (seq === null ? outcomes.next().value! : { kind: 'existing', seq: IN_OLD_STREAM }));
  }
}
