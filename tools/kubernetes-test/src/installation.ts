import { cp, mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { type Hands, apps, root } from '@tidemark/tools-compose-test';
import { findProgram, onPath, run, takesThreeCopies } from '@tidemark/tools-services';
import { type Cluster, TIDEMARK, replaced, serverReady } from './cluster.ts';
import { RemoteClient } from './remote-client.ts';

const CHART = path.join(root, 'docker/kubernetes/chart');
const backing = (name: string) => path.join(import.meta.dirname, '../backing', name);

const SERVICES = { RELAY_URL: 'relay', INGEST_URL: 'ingest', FOLD_URL: 'fold-worker' } as const;

const JOINED_WITHIN_MS = 20_000;

export type Preset = 'dev' | 'postgres' | 'aws';

interface Backing {
  /** What the installation needs, in files beside this folder. */
  readonly objects: readonly string[];
  readonly values: readonly string[];
}

const BACKING: Readonly<Record<Preset, Backing>> = {
  dev: { objects: [], values: ['dev.values.yaml'] },
  postgres: { objects: ['postgres.yaml'], values: ['postgres.values.yaml'] },
  aws: { objects: ['aws.yaml'], values: ['aws.values.yaml'] },
};

/** What runs in them, and its images. */
const SERVERS: Readonly<Record<string, readonly (readonly [name: string, image: string])[]>> = {
  'postgres.yaml': [['statefulset/postgres', 'postgres:16.16']],
  'aws.yaml': [
    ['deployment/dynamodb', 'amazon/dynamodb-local:3.3.1'],
    ['statefulset/nats', 'nats:2.15.1-alpine'],
  ],
};

export const serverImages = Object.values(SERVERS).flatMap((servers) => servers.map(([, image]) => image));

/** The chart with its databases, in a namespace of its own. */
export class Installation {
  readonly cluster: Cluster;
  readonly #backing: Backing;
  /** The values of the last `install`, as options of Helm. */
  #values: readonly string[] = [];

  constructor(cluster: Cluster, preset: Preset) {
    this.cluster = cluster;
    this.#backing = BACKING[preset];
  }

  async startServers({ makeTables }: Hands): Promise<void> {
    const { cluster } = this;
    const { objects } = this.#backing;
    if (objects.length === 0) return;
    await cluster.kubectl('apply', '--server-side', ...objects.flatMap((file) => ['--filename', backing(file)]));
    for (const [server] of objects.flatMap((file) => SERVERS[file] ?? [])) await serverReady(cluster, server);
    if (!objects.includes('aws.yaml')) return;
    await this.#onNats((servers) => takesThreeCopies(servers, JOINED_WITHIN_MS));
    const leave = new AbortController();
    try {
      await makeTables(await cluster.forward('dynamodb', 8000, leave.signal));
    } finally {
      leave.abort();
    }
  }

  /**
   * Installs the chart, or changes what is there, to images with this tag and `more` values. Resolves when all pods are
   * new and ready.
   */
  async install(tag: string, ...more: readonly string[]): Promise<void> {
    const files = this.#backing.values.flatMap((file) => ['--values', backing(file)]);
    this.#values = [...files, '--set', [`image.tag=${tag}`, ...more].join()];
    await replaced(this.cluster, () => this.upgrade());
  }

  /** Runs `helm upgrade` with the values of the last `install` and further options. It does not wait for the pods. */
  async upgrade(...options: readonly string[]): Promise<void> {
    await this.#helm('upgrade', '--install', 'tidemark', CHART, ...this.#values, ...options);
  }

  /** Runs `helm rollback`. It does not wait for the pods. */
  async rollBack(): Promise<void> {
    await this.#helm('rollback', 'tidemark');
  }

  async #helm(...args: readonly string[]): Promise<void> {
    const { env, namespace } = this.cluster;
    const helm = await findProgram('helm', env);
    if ('kind' in helm) throw new Error(helm.reason);
    await run(helm.file, [...args, '--namespace', namespace], { env });
  }

  /** Installs an overlay without Helm, as the documentation says. */
  async apply(overlay: Preset, newTag: string): Promise<void> {
    const folder = await mkdtemp(path.join(tmpdir(), 'tidemark-kustomize-'));
    try {
      await cp(path.join(CHART, '../kustomize'), path.join(folder, 'tidemark'), { recursive: true });
      const images = apps.map((app) => ({ name: `tidemark-${app}`, newTag }));
      const own = { namespace: this.cluster.namespace, resources: [`tidemark/overlays/${overlay}`], images };
      await writeFile(path.join(folder, 'kustomization.yaml'), JSON.stringify(own));
      await replaced(this.cluster, () => this.cluster.kubectl('apply', '--kustomize', folder));
    } finally {
      await rm(folder, { recursive: true });
    }
  }

  /** Starts the client, which reaches the services without DNS. */
  async startClient(program: string, say: (line: string) => void): Promise<RemoteClient> {
    const { cluster } = this;
    await cluster.kubectl('create', 'configmap', 'client', `--from-file=client.mjs=${program}`);
    await cluster.kubectl('apply', '--server-side', '--filename', backing('client.yaml'));
    await cluster.kubectl('wait', 'pod/client', '--for=condition=Ready', '--timeout=2m');
    const urls = await Promise.all(
      Object.entries(SERVICES).map(async ([name, service]) => {
        const where = ['service', `tidemark-${service}`, '--output=jsonpath={.spec.clusterIP}:{.spec.ports[0].port}'];
        return [name, `http://${await cluster.kubectl('get', ...where)}`] as const;
      }),
    );
    const PACE = this.#backing.objects.includes('aws.yaml') ? 'light' : 'usual';
    return new RemoteClient(cluster, { ...Object.fromEntries(urls), PACE }, say);
  }

  /** What went wrong, for people: events, and the last words of the services. */
  async lastWords(): Promise<string> {
    const { cluster } = this;
    const asked = [
      cluster.kubectl('get', 'pods', '--output=wide'),
      cluster.kubectl('get', 'events', '--field-selector=type=Warning', '--sort-by=.lastTimestamp'),
      cluster.kubectl('logs', '--selector', TIDEMARK, '--tail=8', '--prefix', '--all-containers'),
    ];
    const told = await Promise.all(asked.map((words) => words.catch((error: Error) => error.message)));
    return told.join('\n\n');
  }

  async #onNats(work: (servers: string[]) => Promise<void>): Promise<void> {
    const leave = new AbortController();
    try {
      await work([new URL(await this.cluster.forward('nats', 4222, leave.signal)).host]);
    } finally {
      leave.abort();
    }
  }
}

/** Returns why there is no cluster to test with, or null if there is one. */
export async function missing(env: NodeJS.ProcessEnv): Promise<string | null> {
  if (!env['KUBECONFIG']) return 'KUBECONFIG names no cluster';
  if ((await onPath('kubectl', env)) === undefined) return 'there is no kubectl on PATH';
  const helm = await findProgram('helm', env);
  if ('kind' in helm) return helm.reason;
  const asked = run('kubectl', ['get', '--raw=/readyz'], { env, timeout: 15_000 });
  return asked.then(
    () => null,
    (error: Error) => `the cluster of KUBECONFIG does not answer: ${error.message}`,
  );
}
