import { spawn } from 'node:child_process';
import { generateKeyPairSync, randomUUID } from 'node:crypto';
import { writeFile } from 'node:fs/promises';
import { request } from 'node:https';
import path from 'node:path';
import { text } from 'node:stream/consumers';
import { condaProgram } from './conda.ts';
import { debianFile } from './debian.ts';
import { freePort } from './free-port.ts';
import { OwnFolder } from './own-folder.ts';
import { onPath } from './programs.ts';
import { type Server, startOnFreePort } from './server.ts';

/** A Kubernetes API server: it checks and stores objects like that of a cluster, and has no node to run them on. */
export class KubernetesApi {
  readonly #servers: readonly Server[];
  readonly #kubectl: string;
  readonly #token: string;

  constructor(servers: readonly Server[], kubectl: string, token: string) {
    this.#servers = servers;
    this.#kubectl = kubectl;
    this.#token = token;
  }

  /** Runs kubectl with a standard input. Returns what it says, errors and warnings of the server included. */
  async kubectl(args: readonly string[], input = ''): Promise<string> {
    const [api] = this.#servers as [Server];
    const access = ['--server', api.endpoint, '--token', this.#token, '--insecure-skip-tls-verify'];
    const env = { ...process.env, KUBECONFIG: '/dev/null', KUBECACHEDIR: path.join(api.folder, 'kubectl') };
    const child = spawn(this.#kubectl, [...access, ...args], { env });
    child.stdin.on('error', () => {});
    child.stdin.end(input);
    return (await Promise.all([text(child.stdout), text(child.stderr)])).join('');
  }

  /** The environment in which Helm uses this server, and no other. */
  get helmEnv(): NodeJS.ProcessEnv {
    const [api] = this.#servers as [Server];
    return {
      KUBECONFIG: '/dev/null',
      KUBECACHEDIR: path.join(api.folder, 'kubectl'),
      HELM_KUBEAPISERVER: api.endpoint,
      HELM_KUBETOKEN: this.#token,
      HELM_KUBEINSECURE_SKIP_TLS_VERIFY: 'true',
    };
  }

  async stop(): Promise<void> {
    for (const server of this.#servers) await server.stop();
  }
}

export async function startKubernetesApi(parent: string, env: NodeJS.ProcessEnv): Promise<KubernetesApi> {
  const [file, kubectl] = await Promise.all([condaProgram('kube-apiserver', env), condaProgram('kubectl', env)]);
  const token = randomUUID();
  const etcd = await startEtcd(parent, env);
  try {
    return new KubernetesApi([await startApi(parent, file, etcd.endpoint, token), etcd], kubectl, token);
  } catch (error) {
    await etcd.stop();
    throw error;
  }
}

async function etcdProgram(env: NodeJS.ProcessEnv): Promise<string> {
  return (await onPath('etcd', env)) ?? debianFile('etcd-server', 'usr/bin/etcd', env);
}

async function startEtcd(parent: string, env: NodeJS.ProcessEnv): Promise<Server> {
  const file = await etcdProgram(env);
  const folder = await OwnFolder.make(parent, 'etcd');
  return startOnFreePort(folder, async (port) => {
    const endpoint = `http://127.0.0.1:${port}`;
    const peers = `http://127.0.0.1:${await freePort()}`;
    const clients = [`--listen-client-urls=${endpoint}`, `--advertise-client-urls=${endpoint}`];
    const members = [`--listen-peer-urls=${peers}`, `--initial-advertise-peer-urls=${peers}`];
    return {
      name: 'etcd',
      endpoint,
      folder,
      file,
      args: [
        `--data-dir=${folder.path}/data`,
        '--unsafe-no-fsync',
        ...clients,
        ...members,
        `--initial-cluster=default=${peers}`,
      ],
      stopSignal: 'SIGTERM',
      dropSignal: 'SIGKILL',
      answers: async () => {
        const { ok } = await fetch(`${endpoint}/health`, { signal: AbortSignal.timeout(1000) });
        if (!ok) throw new Error('not healthy');
      },
    };
  });
}

async function startApi(parent: string, file: string, etcd: string, token: string): Promise<Server> {
  const folder = await OwnFolder.make(parent, 'kubernetes');
  const at = (name: string) => path.join(folder.path, name);
  const { privateKey } = generateKeyPairSync('rsa', { modulusLength: 2048 });
  await writeFile(at('accounts.pem'), privateKey.export({ type: 'pkcs8', format: 'pem' }), { mode: 0o600 });
  await writeFile(at('tokens.csv'), `${token},admin,admin,system:masters\n`, { mode: 0o600 });
  return startOnFreePort(folder, async (port) => ({
    name: 'kube-apiserver',
    endpoint: `https://127.0.0.1:${port}`,
    folder,
    file,
    args: [
      '--bind-address=127.0.0.1',
      `--secure-port=${port}`,
      `--etcd-servers=${etcd}`,
      `--cert-dir=${at('certificates')}`,
      `--token-auth-file=${at('tokens.csv')}`,
      '--authorization-mode=RBAC',
      '--service-cluster-ip-range=10.0.0.0/24',
      '--service-account-issuer=https://127.0.0.1',
      `--service-account-key-file=${at('accounts.pem')}`,
      `--service-account-signing-key-file=${at('accounts.pem')}`,
    ],
    stopSignal: 'SIGTERM',
    dropSignal: 'SIGKILL',
    answers: () => isReady(port),
  }));
}

/** The server makes a certificate for itself. */
function isReady(port: number): Promise<void> {
  return new Promise((resolve, reject) => {
    const asked = request({ port, host: '127.0.0.1', path: '/readyz', rejectUnauthorized: false, timeout: 1000 });
    asked.on('timeout', () => asked.destroy(new Error('no answer')));
    asked.on('error', reject);
    asked.on('response', (response) => {
      response.resume();
      if (response.statusCode === 200) resolve();
      else reject(new Error(`status ${response.statusCode}`));
    });
    asked.end();
  });
}
