import { Fault } from '@tidemark/kernel';
import type { JetStreamAccountStats } from 'nats';
import type { NatsSession } from './connect.ts';
import { REFUSED, faultOf, refusalNumber, throwFault } from './errors.ts';
import type { Queues } from './queues.ts';
import { type WantedStream, deadLetterStream, queueStream } from './topology.ts';

/** What queues need beyond what their existing streams have. */
interface Need {
  streams: number;
  bytes: number;
  /** The first stream of dead letters that does not exist yet. */
  deadLetters?: WantedStream;
}

/** The client's types lack the reserved bytes. A limit below 0 means none. */
type Usage = Pick<JetStreamAccountStats, 'streams' | 'limits'> & { readonly reserved_storage?: number };

const MIB = 2 ** 20;

/**
 * Throws unless all streams of these queues fit. Creating them until one is refused would leave the others behind,
 * unused, with the room that the next tenant needs. They cannot be deleted, since another ingest may publish to them.
 */
export async function checkRoom(
  session: NatsSession,
  queues: Queues,
  names: readonly string[],
  bytesMax: bigint,
): Promise<void> {
  if ((await measureNeed(session, queues, names, bytesMax)).streams === 0) return;
  const usage = await fetchUsage(session, queues);
  // Measured again, so that streams which another ingest has just created do not count as both used and needed.
  const need = await measureNeed(session, queues, names, bytesMax);
  checkAccount(need, usage);
  if (names.length > 1) await tryReservation(queues, need);
}

async function measureNeed(
  session: NatsSession,
  queues: Queues,
  names: readonly string[],
  bytesMax: bigint,
): Promise<Need> {
  const need: Need = { streams: 0, bytes: 0 };
  for (const name of names) {
    const deadLetters = deadLetterStream(session.names, name, bytesMax, 0, session.settings);
    for (const wanted of [deadLetters, queueStream(session.names, name, bytesMax, session.settings)]) {
      const existing = await queues.info(wanted.name);
      need.bytes += (wanted.max_bytes ?? 0) - (existing?.config.max_bytes ?? 0);
      if (existing) continue;
      need.streams++;
      if (wanted === deadLetters) need.deadLetters ??= wanted;
    }
  }
  return need;
}

/** An account may have separate limits for each number of replicas. */
async function fetchUsage({ link, manager, names, settings }: NatsSession, queues: Queues): Promise<Usage> {
  const account = await link.request(() => manager.getAccountInfo()).catch(throwFault);
  if (!account.tiers) return account;
  const tiers: Readonly<Record<string, Usage | undefined>> = account.tiers;
  const replicas = settings.replicas ?? (await queues.info(names.leaseStream))?.config.num_replicas ?? 1;
  return tiers[`R${replicas}`] ?? account;
}

function checkAccount(need: Need, { streams, reserved_storage: reserved = 0, limits }: Usage): void {
  if (limits.max_streams > 0 && streams + need.streams > limits.max_streams) {
    const what = `${need.streams} more streams are needed, and the NATS account has ${streams} of ${limits.max_streams}`;
    throw new Fault('misconfigured', `${what}: raise its max_streams to ${streams + need.streams}`);
  }
  if (limits.max_storage > 0 && reserved + need.bytes > limits.max_storage) {
    const free = `the NATS account has ${Math.floor((limits.max_storage - reserved) / MIB)} MiB left`;
    const fix = "raise its max_file, or lower the tenant's budget or INGEST_QUEUE_BYTES";
    throw new Fault('disk_full', `${describeBytes(need)}, and ${free}: ${fix}`);
  }
}

/**
 * No client can read a server's own limit. So one new stream is created with the size of all, and then gets its real
 * size. After a crash in between, opening its queue corrects the size.
 */
async function tryReservation(queues: Queues, need: Need): Promise<void> {
  if (need.deadLetters === undefined || need.bytes <= 0) return;
  try {
    await queues.create({ ...need.deadLetters, max_bytes: need.bytes });
  } catch (thrown) {
    // These refusals say nothing about the room.
    if ([REFUSED.streamExists, REFUSED.streamTooLarge].some((number) => number === refusalNumber(thrown))) return;
    const { code, message, outcome } = faultOf(thrown);
    throw new Fault(code, `${describeBytes(need)}: ${message}`, { outcome, cause: thrown });
  }
  await queues.ensure(need.deadLetters);
}

function describeBytes({ bytes }: Need): string {
  return `${Math.ceil(bytes / MIB)} MiB more are needed for each replica, including dead letters`;
}
