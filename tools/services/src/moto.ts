import path from 'node:path';
import { condaFolder } from './conda.ts';
import { OwnFolder } from './own-folder.ts';
import { onPath } from './programs.ts';
import { type Server, startOnFreePort } from './server.ts';

const PACKAGES = 'moto=5.1.22 python=3.12 pyyaml';

/** moto contains an AWS client, which must find no real credentials. */
const ISOLATED = { AWS_EC2_METADATA_DISABLED: 'true', AWS_ACCESS_KEY_ID: 'moto', AWS_SECRET_ACCESS_KEY: 'moto' };

/** It keeps its data in memory, and does not isolate concurrent transactions. */
export async function startMotoServer(parent: string, env: NodeJS.ProcessEnv): Promise<Server> {
  const [file, ...args] = await motoCommand(env);
  const folder = await OwnFolder.make(parent, 'moto');
  return startOnFreePort(folder, async (port) => {
    const endpoint = `http://127.0.0.1:${port}`;
    return {
      name: 'moto',
      endpoint,
      folder,
      file,
      args: [...args, '-H', '127.0.0.1', '-p', String(port)],
      env: { ...ISOLATED, AWS_ENDPOINT_URL: endpoint, PATH: env['PATH'] },
      stopSignal: 'SIGKILL',
      dropSignal: 'SIGKILL',
      answers: () => answers(endpoint),
    };
  });
}

async function motoCommand(env: NodeJS.ProcessEnv): Promise<[string, ...string[]]> {
  const installed = await onPath('moto_server', env);
  if (installed !== undefined) return [installed];
  // The package's script names the folder of its installation, which has been renamed since.
  return [path.join(await condaFolder(PACKAGES, env), 'bin/python'), '-m', 'moto.server'];
}

async function answers(endpoint: string): Promise<void> {
  const response = await fetch(`${endpoint}/moto-api/data.json`, { signal: AbortSignal.timeout(5000) });
  await response.json();
}
