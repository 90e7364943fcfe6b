import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { connect } from 'node:net';
import path from 'node:path';
import { connect as connectTls } from 'node:tls';
import { TESTING, debianFile } from './debian.ts';
import { OwnFolder } from './own-folder.ts';
import { onPath, run } from './programs.ts';
import { type Server, startOnFreePort } from './server.ts';

/** One nats-server with JetStream on file storage; from 2.10 on every acked publish is fsynced. */
export async function startNats(parent: string, env: NodeJS.ProcessEnv, added = ''): Promise<Server> {
  const { file, syncs } = await natsProgram(env);
  const folder = await OwnFolder.make(parent, 'nats');
  const config = path.join(folder.path, 'nats.conf');
  return startOnFreePort(folder, async (port) => {
    await writeFile(config, `${natsConfiguration(port, path.join(folder.path, 'jetstream'), syncs)}${added}`);
    return {
      name: 'nats-server',
      endpoint: `nats://127.0.0.1:${port}`,
      folder,
      file,
      args: ['--config', config],
      stopSignal: 'SIGTERM',
      dropSignal: 'SIGKILL',
      answers: () => greets(port, added.includes('handshake_first: true')),
    };
  });
}

// Without max_file_store the limit is three quarters of the disk that happens to be free.
export const natsConfiguration = (port: number, folder: string, syncs: boolean) => `
listen: "127.0.0.1:${port}"
# On a busy machine a client may take long to say who it is.
authorization { timeout: 30 }
jetstream {
  store_dir: "${folder}"
  max_memory_store: 64MB
  max_file_store: 64GB
  ${syncs ? 'sync_interval: always' : ''}
}
`;

export interface NatsProgram {
  readonly file: string;
  readonly syncs: boolean;
}

export const natsOfDebian = (env: NodeJS.ProcessEnv, suite?: string): Promise<string> =>
  debianFile('nats-server', 'usr/sbin/nats-server', env, suite);

/** 2.9 refuses a configuration that knows `sync_interval`. */
const programOf = async (file: string): Promise<NatsProgram> => ({ file, syncs: await isAtLeast(file, 10) });

export async function natsProgram(env: NodeJS.ProcessEnv): Promise<NatsProgram> {
  return programOf((await onPath('nats-server', env)) ?? (await natsOfDebian(env)));
}

/** A cluster needs 2.14. Debian's stable 2.10.27 may also start without sending to its Raft groups, and never join. */
export async function natsForClusters(env: NodeJS.ProcessEnv): Promise<NatsProgram> {
  const own = await onPath('nats-server', env);
  return programOf(own !== undefined && (await isAtLeast(own, 14)) ? own : await natsOfDebian(env, TESTING));
}

/** Whether its version is 2.`wanted` or newer. */
async function isAtLeast(file: string, wanted: number): Promise<boolean> {
  const [, major, minor] = /v(\d+)\.(\d+)\./.exec(await run(file, ['--version'])) ?? [];
  return Number(major) > 2 || (Number(major) === 2 && Number(minor) >= wanted);
}

/** A server greets with a line `INFO {...}` before the client says anything. */
export async function greets(port: number, isTlsFirst = false): Promise<void> {
  const address = { host: '127.0.0.1', port };
  // The certificate is a test's own, and nothing is sent.
  const socket = isTlsFirst ? connectTls({ ...address, rejectUnauthorized: false }) : connect(address);
  try {
    const [greeting] = (await once(socket, 'data', { signal: AbortSignal.timeout(1000) })) as [Buffer];
    if (!/^INFO .*"jetstream":true/.test(greeting.toString())) throw new Error(`greeted with ${greeting.toString()}`);
  } finally {
    socket.on('error', () => {}).destroy();
  }
}
