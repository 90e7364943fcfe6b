import { setTimeout as sleep } from 'node:timers/promises';
import { type Cluster, PORTS, type Pod, TIDEMARK, gone, replaced, serverReady, untilHealthy } from './cluster.ts';
import type { Installation } from './installation.ts';
import type { Failure } from './recorder.ts';

const SERVICES = ['relay', 'ingest', 'fold-worker'] as const;
const of = (service: string) => `${TIDEMARK},app.kubernetes.io/component=${service}`;

const DNS_AWAY_MS = 20_000;

/** Something that happens to the system while it is used. */
export interface Fault {
  readonly name: string;
  /**
   * `none`: no request may fail. `cuts`: those of connections that broke, or were refused because nobody listened.
   * `any`: the services cannot answer.
   */
  readonly mayFail: 'none' | 'cuts' | 'any';
  /** Whether all pods live on; otherwise they are replaced. */
  readonly podsStay?: boolean;
  /** Resolves when it is over and what was killed is back. */
  run(cluster: Cluster, system: Installation): Promise<void>;
}

/** The answer to the repeat of a post that was cut, until the claims of the dead process have lapsed. */
const CLAIMED = /^503 .*the same dedupe id is in flight/;

/** One line for each failed request that the fault does not excuse. */
export function inexcusable({ mayFail }: Fault, failures: readonly Failure[]): string[] {
  const excused = ({ what }: Failure) =>
    mayFail === 'any' || (mayFail === 'cuts' && (!/^\d{3}\b/.test(what) || CLAIMED.test(what)));
  return failures
    .filter((failure) => !excused(failure))
    .map(({ sentAt, tookMs, request, what }) => `${new Date(sentAt).toISOString()} ${request}: ${what} (${tookMs} ms)`);
}

export const update: Fault = {
  name: 'rolling update of all services',
  mayFail: 'none',
  run: (cluster) =>
    replaced(cluster, () => cluster.kubectl('rollout', 'restart', 'deployment', '--selector', TIDEMARK)),
};

export const drain: Fault = {
  name: 'drain of the node',
  mayFail: 'none',
  async run(cluster) {
    const before = await cluster.pods(TIDEMARK);
    const [{ spec } = { spec: { nodeName: '' } }] = await cluster.get<{ spec: { nodeName: string } }>(
      ...['pods', '--selector', TIDEMARK],
    );
    const drained = cluster.kubectl(
      ...['drain', spec.nodeName, '--pod-selector', TIDEMARK, '--delete-emptydir-data', '--timeout=5m'],
    );
    // There may be no other node: where the evicted pods were, their successors may start at once.
    await cluster.kubectl('wait', `node/${spec.nodeName}`, '--for=jsonpath={.spec.unschedulable}=true', '--timeout=1m');
    await cluster.kubectl('uncordon', spec.nodeName);
    await drained;
    await gone(cluster, before);
    await untilHealthy(cluster);
  },
};

export const kill: Fault = {
  name: 'a pod of each service killed without grace',
  mayFail: 'cuts',
  async run(cluster) {
    const pods = await Promise.all(SERVICES.map((service) => oneOf(cluster, service)));
    await cluster.kubectl('delete', ...pods.map(({ name }) => `pod/${name}`), '--grace-period=0', '--force');
    await untilHealthy(cluster);
  },
};

/**
 * Takes memory in portions that are smaller than the service, until the kernel ends the largest process of the
 * container: the service, whose end is that of the others.
 */
const HOG = `fs.writeFileSync('/proc/1/oom_score_adj', '1000');
  const portion = 'const taken = Buffer.alloc(2e7, 1); setInterval(() => taken, 1e6)';
  setInterval(() => child_process.spawn(process.execPath, ['--eval', portion]), 100)`;

export const outOfMemory: Fault = {
  name: 'a pod of each service out of memory',
  mayFail: 'cuts',
  async run(cluster) {
    const ended = SERVICES.map(async (service) => {
      const pod = await oneOf(cluster, service);
      // It ends with its container.
      await cluster.node(pod.name, HOG).catch(() => {});
      const after = await restarted(cluster, service, pod);
      // A kubelet removes dead containers once a minute, and then no longer says why they ended.
      if (after !== undefined && after !== 'OOMKilled')
        throw new Error(`${pod.name} was to run out of memory, and ended with ${after}`);
    });
    await Promise.all(ended);
    await untilHealthy(cluster);
  },
};

/** The oldest pod, which is the most likely to hold the leases. */
async function oneOf(cluster: Cluster, service: string): Promise<Pod> {
  const [pod] = await cluster.pods(of(service));
  if (pod === undefined) throw new Error(`no pod of ${service} runs`);
  return pod;
}

async function restarted(cluster: Cluster, service: string, { name, restarts }: Pod): Promise<string | undefined> {
  for (let reason: string | undefined; ;) {
    const pod = (await cluster.pods(of(service))).find((one) => one.name === name);
    if (pod === undefined) throw new Error(`${name} is gone`);
    reason = pod.lastEnd ?? reason;
    if (pod.restarts > restarts && pod.ready) return reason;
    await sleep(2000);
  }
}

export const postgresOutage: Fault = {
  name: 'Postgres stopped and started',
  mayFail: 'any',
  podsStay: true,
  async run(cluster) {
    await cluster.kubectl('scale', 'statefulset/postgres', '--replicas=0');
    await cluster.kubectl('wait', 'pod/postgres-0', '--for=delete', '--timeout=2m');
    for (const service of SERVICES) await tellsOutage(cluster, service);
    await cluster.kubectl('scale', 'statefulset/postgres', '--replicas=1');
    await serverReady(cluster, 'statefulset/postgres');
    await untilHealthy(cluster);
  },
};

/** `/readyz` names the store that does not answer. */
async function tellsOutage(cluster: Cluster, service: keyof typeof PORTS): Promise<void> {
  const [pod] = await cluster.pods(of(service));
  const ask = `fetch('http://127.0.0.1:${PORTS[service]}/readyz').then((answer) => answer.text()).then(console.log)`;
  const { checks = {} } = JSON.parse(await cluster.node(pod?.name ?? '', ask)) as { checks?: Record<string, string> };
  if (Object.values(checks).every((result) => result === 'ok'))
    throw new Error(`/readyz of ${service} does not say that Postgres is away: ${JSON.stringify(checks)}`);
}

export const natsLeaderGone: Fault = {
  name: 'the leader of the queue in NATS killed',
  mayFail: 'any',
  podsStay: true,
  async run(cluster) {
    const ask = `fetch('http://nats-0.nats:8222/jsz?accounts=true&streams=true').then((answer) => answer.text()).then(console.log)`;
    const { account_details: accounts = [] } = JSON.parse(await cluster.node('client', ask)) as {
      account_details?: { stream_detail?: { cluster?: { leader?: string } }[] }[];
    };
    const leader = accounts.flatMap(({ stream_detail: streams = [] }) => streams)[0]?.cluster?.leader;
    if (leader === undefined) throw new Error('NATS names no leader of a stream');
    await cluster.kubectl('delete', `pod/${leader}`, '--grace-period=0', '--force');
    await serverReady(cluster, 'statefulset/nats');
  },
};

const DNS = ['--namespace', 'kube-system', 'deployment/coredns'] as const;

export const dnsAway: Fault = {
  name: `cluster DNS away for ${DNS_AWAY_MS / 1000} s`,
  // A connection that a store has just closed cannot be opened again.
  mayFail: 'any',
  podsStay: true,
  async run(cluster) {
    const replicas = await cluster.kubectl('get', ...DNS, '--output=jsonpath={.spec.replicas}');
    const pods = ['--namespace', 'kube-system', 'pod', '--selector', 'k8s-app=kube-dns'];
    await cluster.kubectl('scale', ...DNS, '--replicas=0');
    try {
      await cluster.kubectl('wait', '--for=delete', '--timeout=1m', ...pods);
      await sleep(DNS_AWAY_MS);
    } finally {
      await cluster.kubectl('scale', ...DNS, `--replicas=${replicas}`);
    }
    await cluster.kubectl('rollout', 'status', ...DNS, '--timeout=2m');
  },
};
