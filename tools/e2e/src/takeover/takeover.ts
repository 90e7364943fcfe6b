// Two replicas of each service run with the default leases, and reach each store through a proxy of their own. Each
// case ends replicas, silences links, or takes one NATS server of three away. While that lasts, new events of a plain
// and a split table must reach the log, their total and their webhook within two minutes. The case prints these pauses.
// Then the links heal and deliver what they have held back, and every event is checked.
//
// A proxy answers TCP keepalives, so these cases cannot show that Postgres ends a dead host's sessions. A test of the
// driver checks the settings for that.
import { strict as assert } from 'node:assert';
import { until } from '@tidemark/kernel/testing';
import { untilReady } from '../testing/deployment.ts';
import { eventually } from '../testing/eventually.ts';
import { SERVICES } from '../testing/fixture.ts';
import type { ServiceName } from '../testing/launcher.ts';
import { type Host, type Link, ReplicatedSite, type StoreName, type Stores } from './replicated-site.ts';
import { type Batch, STAGES, Traffic } from './traffic.ts';

export interface Failure {
  readonly title: string;
  /** The links that are cut, and healed at the end. */
  links?(host: Host, site: ReplicatedSite): readonly Link[];
  /** The replicas that end, with SIGTERM or SIGKILL. */
  readonly ends?: { readonly services: readonly ServiceName[]; readonly by: 'stop' | 'destroy' };
  readonly isOnFirstNats?: boolean;
}

const PAUSE_MS_MAX = 120_000;
/** Three seconds of traffic. */
const ROUND_BATCHES = 6;

export function linkCut(service: ServiceName, store: StoreName): Failure {
  return { title: `one ${service} loses ${store}`, links: (host) => host[service].links[store] };
}

export function crash(service: ServiceName): Failure {
  return { title: `one ${service} crashes`, ends: { services: [service], by: 'destroy' } };
}

export const SHUTDOWN: Failure = {
  title: 'one replica of each service shuts down',
  ends: { services: SERVICES, by: 'stop' },
};

export const HOST_DEATH: Failure = {
  title: 'a host dies without closing its connections',
  links: (host) => Object.values(host).flatMap(({ links }) => Object.values(links).flat()),
  ends: { services: SERVICES, by: 'destroy' },
};

export const NATS_ISOLATION: Failure = {
  title: 'the NATS server of all services loses its peers',
  links: (_host, { cluster }) => cluster?.routesOf(cluster.members[0]!) ?? [],
  isOnFirstNats: true,
};

export const NATS_CRASH: Failure = {
  title: 'the NATS server of all services crashes',
  links(_host, { cluster }) {
    const { server } = cluster!.members[0]!;
    return [{ cut: () => server.crash(), heal: () => server.restart() }];
  },
  isOnFirstNats: true,
};

/**
 * Runs two replicas of each service through the failure. Before it heals, new events must reach the log, their total
 * and their webhook within two minutes. Afterwards all replicas must be ready again, and every event is checked.
 */
export async function checkTakeover(stores: Stores, failure: Failure): Promise<void> {
  await using site = await ReplicatedSite.create();
  await site.prepare(stores);
  // The host that will fail works alone at first, so that it has the leases of the webhooks and of the shard.
  const failing = await site.addHost(failure.isOnFirstNats);
  using traffic = new Traffic(site);
  traffic.use(failing);
  await passRound(traffic, site);
  traffic.use(await site.addHost(failure.isOnFirstNats));
  await passRound(traffic, site);

  const { ends } = failure;
  const ended = ends?.services.map((service) => failing[service]) ?? [];
  const links = failure.links?.(failing, site) ?? [];
  if (failure.links !== undefined) assert.notEqual(links.length, 0, 'this deployment has no such link');
  await Promise.all(links.map((link) => link.cut()));
  const cutAtMs = performance.now();
  if (ends !== undefined) await Promise.all(ended.map((replica) => replica.process[ends.by]()));
  await passRound(traffic, site, cutAtMs);
  // These are sent after the takeover, and would wait if the failing replica took its work back.
  const batches = await passRound(traffic, site, cutAtMs);
  const setup = [stores.log, ...Object.entries(stores.settings ?? {}).map((pair) => pair.join('='))].join(' with ');
  process.stderr.write(`pause on ${setup} when ${failure.title}: ${describePauses(batches, cutAtMs)}\n`);

  await Promise.all(links.map((link) => link.heal()));
  const running = site.hosts.flatMap((host) => Object.values(host)).filter((replica) => !ended.includes(replica));
  await Promise.all(running.map(untilReady));
  await passRound(traffic, site);
  await stopAndVerify(traffic, site);
}

/** Stops the senders, waits for their last batches, and checks every event. */
export async function stopAndVerify(traffic: Traffic, site: ReplicatedSite): Promise<void> {
  traffic.isSending = false;
  await untilDone(traffic.batches, site, performance.now());
  await traffic.verify().catch((error: Error) => failWithWarnings(error, site));
}

/** Waits until some new batches and all earlier ones have reached every stage, and returns them. */
export async function passRound(
  { batches }: Traffic,
  site: ReplicatedSite,
  sinceMs = performance.now(),
): Promise<Batch[]> {
  const count = batches.length + ROUND_BATCHES;
  await until(() => batches.length >= count, 100);
  const due = [...batches];
  await untilDone(due, site, sinceMs);
  return due;
}

async function untilDone(batches: readonly Batch[], site: ReplicatedSite, sinceMs: number): Promise<void> {
  const check = async (): Promise<void> => {
    for (const stage of STAGES) {
      const late = batches.filter(({ reachedAtMs }) => reachedAtMs[stage] === undefined);
      if (late.length > 0)
        throw new Error(`not at "${stage}" in time: ${late.map(({ table, id }) => `${table}/${id}`)}`);
    }
  };
  await eventually(check, sinceMs + PAUSE_MS_MAX - performance.now()).catch((error: Error) =>
    failWithWarnings(error, site),
  );
}

function failWithWarnings({ message }: Error, site: ReplicatedSite): never {
  assert.fail([message, ...site.warnings()].join('\n'));
}

/** The longest time that a batch has taken to each stage since the failure. */
function describePauses(batches: readonly Batch[], cutAtMs: number): string {
  const pauses = STAGES.map((stage) => {
    const waits = batches.map(({ sentAtMs, reachedAtMs }) => reachedAtMs[stage]! - Math.max(sentAtMs, cutAtMs));
    return `${stage} ${Math.round(Math.max(...waits) / 1000)} s`;
  });
  return pauses.join(', ');
}
