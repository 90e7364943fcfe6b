/** A whole relay on memory stores, over real sockets. */
import 'reflect-metadata';
import { MemoryBroker } from '@tidemark/broker/testing';
import { type Clock, PUSH_BODY_BYTES_MAX, type Sleeper } from '@tidemark/kernel';
import { ManualTime, SeededRandom } from '@tidemark/kernel/testing';
import { keepingAbove, type LifetimeParts, type Timelines } from '@tidemark/lifetime';
import { type IndexedOpStore, Layouts } from '@tidemark/op-store';
import {
  MemoryConsumerStore,
  MemoryOpStore,
  MemoryPrefixRegistry,
  MemoryPresenceBoard,
} from '@tidemark/op-store/testing';
import {
  type AnnounceErasure,
  Consumers,
  DeadLetterService,
  guardingPartitions,
  Intake,
  PresenceService,
  PullService,
  PushService,
  StreamWriter,
  TableConsumers,
  Wakeups,
  wakingAppends,
} from '@tidemark/relay';
import { routerOf } from '@tidemark/relay/testing';
import {
  Metrics,
  ProbesModule,
  closeHttp,
  createHttp,
  createLog,
  json,
  loadOf,
  systemClock,
  systemSleeper,
} from '@tidemark/service-kit';
import { AppModule } from '../app.module.ts';
import { relay } from '../relay.ts';
import { relayScale } from '../scale.ts';

export const realTime: Clock & Sleeper = { ...systemClock, ...systemSleeper };

export interface SpecRelayOptions {
  readonly opStore?: IndexedOpStore;
  /** Default: the real one. Deadlines of pushes pass in a time of their own, so that none keeps the process. */
  readonly time?: Clock & Sleeper;
  readonly lifetime?: LifetimeParts;
  readonly timelines?: Timelines;
  readonly strictCursor?: boolean;
  readonly readersMax?: number;
  readonly hasPresence?: boolean;
  readonly announceErasure?: AnnounceErasure;
  readonly gate?: NonNullable<Parameters<typeof createHttp>[2]['gate']>;
}

export type SpecRelay = Awaited<ReturnType<typeof startRelay>>;

export async function startRelay(options: SpecRelayOptions = {}) {
  const { opStore = new MemoryOpStore(), time = realTime, gate, hasPresence = true, announceErasure = null } = options;
  const stop = new AbortController();
  const stopping = stop.signal;
  const counts = { waiting: 0, dropped: 0 };
  const warnings: object[] = [];
  const log = { warn: (fields: object) => void warnings.push(fields) };
  const random = new SeededRandom(1);
  const layouts = new Layouts(opStore);
  const parts = { opStore, layouts, clock: time, sleeper: time, random, log, stopping };
  const wakeups = new Wakeups({
    ...parts,
    changes: opStore,
    broker: null,
    readersMax: options.readersMax ?? 1000,
    pollMs: 200,
    notifiedPollMs: 2000,
    metrics: { waiting: (readers) => void (counts.waiting = readers), woken: () => {}, delivered: () => {} },
  });
  const pull = new PullService({
    ...parts,
    wakeups,
    timelines: options.timelines,
    strictCursor: options.strictCursor ?? false,
    heartbeatMs: 15_000,
    slowMs: 30_000,
    metrics: { dropped: () => void counts.dropped++ },
  });
  const appends = wakingAppends(opStore, wakeups);
  const writerTime = time instanceof ManualTime ? time : new ManualTime();
  const writer = new StreamWriter({
    opStore: guardingPartitions(appends, layouts, opStore),
    clock: writerTime,
    sleeper: writerTime,
    deadlineMs: 20_000,
    pushesMax: 100,
    bytesMax: 100 * PUSH_BODY_BYTES_MAX,
    metrics: { round: () => {}, late: () => {} },
  });
  const broker = new MemoryBroker({ clock: time, sleeper: time });
  const router = routerOf(opStore);
  const intake = new Intake({
    router,
    ...parts,
    broker,
    owner: 'spec',
    metrics: { appended: () => {}, repeated: () => {}, parked: () => {} },
  });
  const { lifetime, timelines } = options;
  const consumerStore = new MemoryConsumerStore();
  const consumers = new Consumers({
    ...parts,
    consumers: consumerStore,
    database: lifetime?.database ?? opStore,
    timelines,
    keeping: (stream, cursor, write) => (lifetime ? keepingAbove(lifetime, stream, cursor, write) : write()),
  });
  const metrics = new Metrics('relay');
  const module = AppModule.create({
    opStore,
    lifetime: options.lifetime ?? null,
    push: new PushService(opStore, writer),
    pull,
    layouts,
    consumers: new TableConsumers(consumers, layouts),
    registry: new MemoryPrefixRegistry(),
    presence: hasPresence ? new PresenceService(new MemoryPresenceBoard(), time) : null,
    events: {
      intake,
      deadLetters: new DeadLetterService(broker, appends, router),
      tableIntake: {
        database: lifetime?.database ?? opStore,
        broker,
        lifetime: lifetime?.lifetime ?? null,
        countFormerLetters: async () => 0n,
      },
    },
    announceErasure,
    queues: broker,
    metrics,
    scale: relayScale(broker, { RELAY_STORE: 'sqlite' }),
    stopping,
    log,
  });
  const app = await createHttp(withProbes(module, metrics), relay.http, {
    log: createLog('relay', 'silent'),
    metrics,
    clock: time,
    stopping,
    ...(gate && { gate }),
  });
  await app.listen(0, '127.0.0.1');
  const close = async () => {
    stop.abort();
    await closeHttp(app, { keptMs: 0 });
  };
  return {
    app,
    url: await app.getUrl(),
    traffic: loadOf(app).traffic,
    opStore,
    appends,
    consumers,
    consumerStore,
    broker,
    counts,
    warnings,
    stop,
    close,
  };
}

function withProbes(module: ReturnType<typeof AppModule.create>, metrics: Metrics) {
  const probes = {
    live: () => json('{"status":"ok"}'),
    ready: async () => json('{"status":"ok","checks":{"op_store":"ok"}}'),
  };
  const exposition = async () => ({
    status: 200,
    body: await metrics.registry.metrics(),
    contentType: metrics.registry.contentType,
  });
  return ProbesModule.around(module, probes, exposition);
}
