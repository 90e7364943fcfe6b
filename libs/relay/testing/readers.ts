/** Relays on one log, each like a process of its own, in manual time; and clients that read from them. */
import type { Broker } from '@tidemark/broker';
import { MemoryBroker, MemoryQueues } from '@tidemark/broker/testing';
import type { EventSink } from '@tidemark/kernel/tail';
import { ManualTime, SeededRandom } from '@tidemark/kernel/testing';
import { Layouts } from '@tidemark/op-store';
import { MemoryOpLog, MemoryOpStore, anOp } from '@tidemark/op-store/testing';
import { CursorWatch } from '../cursor-watch.ts';
import { type RelayPage, PullService } from '../pull.ts';
import { Wakeups, wakingAppends } from '../wakeups.ts';

export const POLL_MS = 200;
export const NOTIFIED_POLL_MS = 2000;
export const HEARTBEAT_MS = 15_000;
export const SLOW_MS = 30_000;

/** A store that sends no notifications of appends, like SQLite, and counts the polls. */
export class SilentOpStore extends MemoryOpStore {
  polls = 0;
  failing = false;

  override async watch(): Promise<null> {
    return null;
  }

  override async changes(position: string, limit: number) {
    this.polls++;
    if (this.failing) throw new Error('the store is unavailable');
    return super.changes(position, limit);
  }
}

export interface RelayOptions {
  readonly store?: MemoryOpStore;
  readonly broker?: Broker | null;
  readonly strictCursor?: boolean;
  readonly readersMax?: number;
  /** False if the store cannot list changed streams. */
  readonly indexed?: boolean;
}

/** Relays of one log and one broker. */
export class World {
  readonly time = new ManualTime();
  readonly log = new MemoryOpLog();
  readonly queues = new MemoryQueues(this.time);
  readonly stop = new AbortController();
  #seed = 0;

  broker(): MemoryBroker {
    return new MemoryBroker({ clock: this.time, sleeper: this.time }, this.queues);
  }

  relay(options: RelayOptions = {}) {
    const {
      store = new SilentOpStore(this.log),
      broker = null,
      strictCursor = false,
      readersMax = 100,
      indexed = true,
    } = options;
    const counts = {
      waiting: 0,
      dropped: 0,
      delivered: [] as number[],
      woken: [] as string[],
      warnings: 0,
      aboveHead: 0,
    };
    const { time } = this;
    const random = new SeededRandom(this.#seed++);
    const log = { warn: () => void counts.warnings++ };
    const dependencies = { opStore: store, clock: time, sleeper: time, random, log, stopping: this.stop.signal };
    const metrics = {
      waiting: (readers: number) => void (counts.waiting = readers),
      woken: (source: string) => void counts.woken.push(source),
      delivered: (ms: number) => void counts.delivered.push(ms),
      dropped: () => void counts.dropped++,
      aboveHead: () => void counts.aboveHead++,
    };
    const bounds = { readersMax, pollMs: POLL_MS, notifiedPollMs: NOTIFIED_POLL_MS };
    const wakeups = new Wakeups({ ...dependencies, ...bounds, changes: indexed ? store : null, broker, metrics });
    const live = { heartbeatMs: HEARTBEAT_MS, slowMs: SLOW_MS };
    const cursors = new CursorWatch({ ...dependencies, metrics });
    const pulls = new PullService({
      ...dependencies,
      ...live,
      layouts: new Layouts(dependencies.opStore),
      wakeups,
      metrics,
      cursors,
      strictCursor,
    });
    const appends = wakingAppends(store, wakeups);
    const append = (stream: string, ...ids: string[]) =>
      appends.append(
        stream,
        ids.map((opId) => anOp({ opId })),
      );
    return { store, wakeups, pulls, append, counts };
  }
}

export type Relay = ReturnType<World['relay']>;

/** Lets everything run that waits for promises alone. */
export async function settle(turns = 100): Promise<void> {
  for (let turn = 0; turn < turns; turn++) await undefined;
}

/** How a promise has ended by now, if it has. */
export function watched<T>(promise: Promise<T>): { value: T | undefined; ended: boolean; error: unknown } {
  const seen: { value: T | undefined; ended: boolean; error: unknown } = {
    value: undefined,
    ended: false,
    error: undefined,
  };
  promise.then(
    (value) => Object.assign(seen, { value, ended: true }),
    (error: unknown) => Object.assign(seen, { error, ended: true }),
  );
  return seen;
}

export const idsOf = (page: string): string[] =>
  (JSON.parse(page) as { ops: { op_id: string }[] }).ops.map(({ op_id }) => op_id);

export const never = new AbortController().signal;

/** A pull that may wait, and what has become of it. */
export const poll = ({ pulls }: Relay, since: bigint, waitMs: number | null, gone = never, stream = 's') =>
  watched(pulls.pull(stream, since, 500, waitMs, gone));

export const textIn = (seen: { value: unknown }): string => String((seen.value as { page: RelayPage }).page.bytes);
export const idsIn = (seen: { value: unknown }): string[] => idsOf(textIn(seen));

export interface SpecEvent {
  readonly id: bigint;
  readonly ids: readonly string[];
}

/** A client of server-sent events that reads as much as it likes. */
export class SpecSink implements EventSink {
  readonly gone = new AbortController();
  text = '';
  ended = false;
  destroyed = false;
  /** If false, what is written is buffered by the server. */
  reading = true;
  /** If false, what arrives is forgotten. */
  keeping = true;
  unread = 0;
  unreadMost = 0;
  #drained: (() => void)[] = [];

  write(bytes: Uint8Array): boolean {
    if (this.gone.signal.aborted) return true;
    if (this.keeping) this.text += Buffer.from(bytes).toString();
    if (this.reading) return true;
    this.unread += bytes.length;
    this.unreadMost = Math.max(this.unreadMost, this.unread);
    return false;
  }

  drained(): Promise<void> {
    if (this.reading) return Promise.resolve();
    return new Promise((resolve) => this.#drained.push(resolve));
  }

  read(): void {
    this.reading = true;
    this.readOnce();
  }

  readOnce(): void {
    this.unread = 0;
    for (const resolve of this.#drained.splice(0)) resolve();
  }

  end(): void {
    this.ended = true;
  }

  destroy(): void {
    this.destroyed = true;
    this.leave();
  }

  leave(): void {
    this.gone.abort();
    this.readOnce();
  }

  get heartbeats(): number {
    return this.text.split('\n\n').filter((block) => block === ':').length;
  }

  /** Events that arrived whole. */
  get events(): SpecEvent[] {
    const whole = this.text.slice(0, this.text.lastIndexOf('\n\n') + 2);
    return [...whole.matchAll(/^id: (-?\d+)\ndata: (.*)\n\n/gm)].map(([, id, data]) => ({
      id: BigInt(id!),
      ids: idsOf(data!),
    }));
  }
}

/** A running event stream; a refusal is an error. */
export async function follow(
  { pulls }: Relay,
  since = 0n,
  limit = 500,
  stream = 's',
  sink = new SpecSink(),
  mayGoOn = async () => true,
): Promise<SpecSink> {
  const followed = await pulls.follow(stream, since, limit, sink.gone.signal);
  if (followed.kind !== 'events') throw new Error(`refused, the head is ${followed.head}`);
  void followed.events.run(sink, mayGoOn);
  return sink;
}

/** A broker that loses notifications while `lose` is true. */
export function lossy(broker: MemoryBroker, lose: () => boolean): Broker {
  return new Proxy(broker, {
    get(inner, name) {
      const value: unknown = Reflect.get(inner, name);
      if (name === 'notify')
        return (topic: string, detail: string) => {
          if (!lose()) inner.notify(topic, detail);
        };
      return typeof value === 'function' ? (value.bind(inner) as unknown) : value;
    },
  });
}
