import type { Archive } from '@tidemark/archive';
import type { Broker, Topic } from '@tidemark/broker';
import { Fault } from '@tidemark/kernel';
import type { Timelines } from '@tidemark/lifetime';
import type { PostgresOptions } from '@tidemark/op-store/postgres';
import type {
  ChangeIndex,
  IndexedOpStore,
  LifetimeStore,
  OpStore,
  PrefixRegistry,
  PresenceBoard,
} from '@tidemark/op-store';
import {
  DeadLetters,
  type EventIntake,
  type EventLog,
  Intake,
  MigratingIntake,
  PresenceService,
  PullService,
  PushService,
  StreamWriter,
  Wakeups,
  wakingAppends,
} from '@tidemark/relay';
import {
  type OpenService,
  type ServiceParts,
  archivePlace,
  dynamodbPlace,
  natsSettings,
  queueFolder,
} from '@tidemark/service-kit';
import { parseStreamName } from '@tidemark/wire';
import { AppModule } from './app.module.ts';
import { type RelaySettings, sqliteFile, usesOf } from './config.ts';
import { type NatsPlace, openFormerBroker } from './former-broker.ts';
import { openLifetime } from './lifetime.ts';
import { guardingErasures, newOwner } from './older-relay.ts';
import {
  dynamodbMetrics,
  intakeMetrics,
  liveTailMetrics,
  pushMetrics,
  wakeupsMetrics,
  watchPushes,
} from './relay-metrics.ts';
import { relayScale } from './scale.ts';

/** The only file that knows the adapters of the relay. Each is loaded only if a setting selects it. */
export async function openRelay(settings: RelaySettings, parts: ServiceParts): Promise<OpenService> {
  const store = await openStore(settings, parts);
  const archive = await openArchive(settings, parts);
  const { opStore: database, lifetime } = store;
  const broker = needsBroker(settings) ? await openBroker(settings, store.pool, parts) : null;
  const announce =
    broker && (async (topic: Topic) => (await import('@tidemark/broker')).announceErasure(broker, topic));
  const announceErasure = async (stream: string) => {
    const topic = parseStreamName(stream);
    if (topic !== null) await announce?.(topic);
    return topic === null || announce !== null;
  };
  const life = await openLifetime(settings, { ...parts, database, lifetime, archive, announceErasure }, parts.metrics);
  const { opStore } = life;
  const wakeups = openWakeups(store, broker, settings, parts);
  const logs = { queued: wakingAppends(life.eventLog, wakeups), replayed: wakingAppends(life.replayLog, wakeups) };
  const events = settings.RELAY_INTAKE && broker !== null ? await openEvents(broker, logs, settings, parts) : null;
  const module = AppModule.create({
    opStore: events === null || broker === null ? opStore : guardingErasures(opStore, broker, parts.sleeper),
    lifetime: life.parts,
    push: new PushService(opStore, openWriter(wakingAppends(opStore, wakeups), settings, parts)),
    pull: openPulls(opStore, life.timelines, wakeups, settings, parts),
    registry: store.prefixRegistry,
    presence: new PresenceService(store.presenceBoard, parts.clock),
    events,
    announceErasure: announce,
    queues: events === null ? null : broker,
    metrics: parts.metrics,
    scale: relayScale(events === null ? null : broker, settings),
    stopping: parts.stopping,
    log: parts.log,
  });
  return {
    module,
    checks: {
      op_store: () => opStore.ping(),
      ...(events === null || broker === null ? {} : { broker: () => broker.ping() }),
    },
    uses: usesOf(settings, parts.log),
    cors: settings.RELAY_CORS_ORIGINS,
    background: [
      (signal) => Promise.race([store.failed ?? aborted(signal), aborted(signal)]),
      (signal) => wakeups.run(signal),
      ...life.background,
      ...(events === null ? [] : [(signal: AbortSignal) => events.intake.run(signal)]),
    ],
    close: async () => {
      await events?.former?.close();
      await broker?.close();
      await archive?.close();
      await store.close();
    },
  };
}

const aborted = (signal: AbortSignal): Promise<void> =>
  new Promise((resolve) => {
    if (signal.aborted) resolve();
    else signal.addEventListener('abort', () => resolve(), { once: true });
  });

interface Stores {
  readonly opStore: OpStore;
  /** null: the store cannot list changed streams. */
  readonly changes: ChangeIndex | null;
  readonly lifetime: LifetimeStore;
  readonly prefixRegistry: PrefixRegistry;
  readonly presenceBoard: PresenceBoard;
  /** Connections to Postgres that the broker may share. */
  readonly pool?: PostgresOptions['pool'];
  /** Rejects when the store can never write again. */
  readonly failed?: Promise<never>;
  close(): Promise<void>;
}

async function openStore(settings: RelaySettings, parts: ServiceParts): Promise<Stores> {
  const { clock, sleeper, random, log, metrics, reach } = parts;
  switch (settings.RELAY_STORE) {
    case 'sqlite': {
      const { connectSqlite } = await import('@tidemark/op-store/sqlite');
      return indexed(await connectSqlite({ file: sqliteFile(settings), clock, sleeper }));
    }
    case 'postgres': {
      const { connectPostgres } = await import('@tidemark/op-store/postgres');
      const options = postgresOptions(settings, parts);
      return indexed(await reach('op_store', 'DATABASE_URL', () => connectPostgres(options)));
    }
    case 'dynamodb': {
      const { connectDynamodb } = await import('@tidemark/op-store/dynamodb');
      const options = {
        ...{ clock, sleeper, random, log },
        ...dynamodbPlace(settings),
        opsTable: settings.RELAY_DYNAMODB_TABLE,
        registryTable: settings.RELAY_DYNAMODB_REGISTRY_TABLE,
        maxOpsPerRound: settings.RELAY_DYNAMODB_MAX_OPS_PER_ROUND,
        contentionRounds: settings.RELAY_CONTENTION_ROUNDS,
        legacyHoles: settings.RELAY_DYNAMODB_LEGACY_HOLES,
        longRuns: settings.RELAY_DYNAMODB_LONG_RUNS,
        cuts: (settings.RELAY_RETENTION_FILE ?? settings.TIDEMARK_ARCHIVE) !== undefined,
        metrics: dynamodbMetrics(metrics),
      };
      const stores = await reach('op_store', 'RELAY_DYNAMODB_TABLE', () => connectDynamodb(options));
      return { ...stores, changes: null };
    }
  }
}

async function openArchive(settings: RelaySettings, parts: ServiceParts): Promise<Archive | null> {
  const place = archivePlace(settings);
  if (place?.kind === 's3') return (await import('@tidemark/archive/s3')).connectS3Archive({ ...parts, ...place });
  return place && (await import('@tidemark/archive/folder')).connectFolderArchive({ ...parts, ...place });
}

function postgresOptions(settings: RelaySettings, { clock, sleeper, random, log }: ServiceParts) {
  return {
    ...{ clock, sleeper, random },
    url: settings.DATABASE_URL as string,
    caFile: settings.RELAY_PG_CA_FILE,
    poolMax: settings.RELAY_PG_POOL_MAX,
    acquireTimeoutMs: 1000 * settings.RELAY_PG_ACQUIRE_TIMEOUT_SECS,
    warn: (message: string) => log.warn(message),
  };
}

const indexed = <S extends { readonly opStore: IndexedOpStore }>(stores: S) => ({ ...stores, changes: stores.opStore });

/** Without an intake relays still notify each other of appends through the broker, unless Postgres does that. */
function needsBroker({ RELAY_INTAKE, RELAY_STORE, TIDEMARK_BROKER }: RelaySettings): boolean {
  return RELAY_INTAKE || RELAY_STORE === 'sqlite' || (RELAY_STORE === 'dynamodb' && TIDEMARK_BROKER !== 'embedded');
}

function openBroker(settings: RelaySettings, pool: PostgresOptions['pool'], parts: ServiceParts): Promise<Broker> {
  switch (settings.TIDEMARK_BROKER) {
    case 'postgres':
      return parts.reach('broker', 'DATABASE_URL', () => openPostgresBroker(settings, pool, parts));
    case 'nats':
      return parts.reach('broker', 'NATS_URL', () => openNats(natsSettings(settings), parts));
    case 'embedded':
      return openEmbedded(queueFolder(settings), parts);
  }
}

async function openPostgresBroker(
  settings: RelaySettings,
  pool: PostgresOptions['pool'],
  parts: ServiceParts,
): Promise<Broker> {
  if (settings.DATABASE_URL === undefined) throw new Fault('misconfigured', 'DATABASE_URL is not set');
  const { connectPostgresBroker } = await import('@tidemark/broker/postgres');
  return connectPostgresBroker({ ...postgresOptions(settings, parts), pool, caFileSetting: 'RELAY_PG_CA_FILE' });
}

async function openNats(place: NatsPlace, { clock, sleeper, random, log }: ServiceParts): Promise<Broker> {
  const { connectJetStreamBroker } = await import('@tidemark/broker/jetstream');
  return connectJetStreamBroker({ ...place, name: 'tidemark relay', clock, sleeper, random, log });
}

async function openEmbedded(folder: string, { clock, sleeper, random }: ServiceParts): Promise<Broker> {
  const { connectEmbeddedBroker } = await import('@tidemark/broker/embedded');
  return connectEmbeddedBroker({ folder, clock, sleeper, random });
}

function openWakeups(
  { opStore, changes }: Stores,
  broker: Broker | null,
  settings: RelaySettings,
  parts: ServiceParts,
): Wakeups {
  // The embedded broker reaches the relays of one host only, and a DynamoDB table has relays on many: they poll.
  const isOutOfReach = settings.RELAY_STORE === 'dynamodb' && settings.TIDEMARK_BROKER === 'embedded';
  return new Wakeups({
    ...parts,
    opStore,
    changes,
    broker: isOutOfReach ? null : broker,
    readersMax: settings.RELAY_TAIL_READERS,
    pollMs: settings.RELAY_TAIL_POLL_MS,
    notifiedPollMs: settings.RELAY_TAIL_TOLD_POLL_MS,
    metrics: wakeupsMetrics(parts.metrics),
  });
}

function openPulls(
  opStore: OpStore,
  timelines: Timelines,
  wakeups: Wakeups,
  settings: RelaySettings,
  parts: ServiceParts,
): PullService {
  return new PullService({
    ...parts,
    opStore,
    wakeups,
    timelines,
    strictCursor: settings.RELAY_STRICT_CURSOR,
    heartbeatMs: settings.RELAY_TAIL_HEARTBEAT_MS,
    slowMs: 1000 * settings.RELAY_TAIL_SLOW_SECS,
    metrics: liveTailMetrics(parts.metrics),
  });
}

function openWriter(
  opStore: EventLog,
  settings: RelaySettings,
  { clock, sleeper, metrics }: ServiceParts,
): StreamWriter {
  const writer = new StreamWriter({
    opStore,
    clock,
    sleeper,
    deadlineMs: 1000 * settings.RELAY_PUSH_DEADLINE_SECS,
    pushesMax: settings.RELAY_QUEUE_PUSHES,
    bytesMax: settings.RELAY_QUEUE_BYTES,
    transactionOps: settings.RELAY_STORE === 'dynamodb' ? settings.RELAY_DYNAMODB_MAX_OPS_PER_ROUND : undefined,
    metrics: pushMetrics(metrics),
  });
  watchPushes(writer, metrics);
  return writer;
}

interface Events {
  readonly intake: EventIntake;
  readonly deadLetters: DeadLetters;
  /** The broker that was used before, if it still holds events. */
  readonly former: Broker | null;
}

async function openEvents(
  broker: Broker,
  { queued: opStore, replayed }: Record<'queued' | 'replayed', EventLog>,
  settings: RelaySettings,
  parts: ServiceParts,
): Promise<Events> {
  const { clock, sleeper, random, log, metrics, tracer } = parts;
  const former = await openFormerBroker({
    settings,
    log,
    openEmbedded: () => openEmbedded(queueFolder(settings), parts),
    openNats: (place) => openNats(place, parts),
    openPostgres: () => openPostgresBroker(settings, undefined, parts),
  });
  const owner = newOwner(random);
  const options = { opStore, clock, sleeper, random, log, tracer, owner, metrics: intakeMetrics(metrics) };
  const current = new Intake({ ...options, broker });
  const intake =
    former === null ? current : new MigratingIntake(new Intake({ ...options, broker: former }), current, clock, log);
  return { intake, deadLetters: new DeadLetters(broker, replayed), former };
}
