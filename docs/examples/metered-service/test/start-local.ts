import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { type AddressInfo, createServer } from 'node:net';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { createInterface } from 'node:readline';
import type { Readable } from 'node:stream';

export default async function start(): Promise<void> {
  // In a new folder, Tidemark has no data and does not read the project's .env.
  const folder = mkdtempSync(path.join(tmpdir(), 'metered-service-'));
  // It stops when the IPC channel closes, which also happens if Jest is killed.
  const child = spawn(process.execPath, [findCommand(), 'start', '--json'], {
    cwd: folder,
    env: await createEnvironment(),
    stdio: ['ignore', 'pipe', 'inherit', 'ipc'],
  });
  const exited = once(child, 'exit');
  globalThis.stopTidemark = async () => {
    if (child.connected) child.disconnect();
    await exited;
    rmSync(folder, { recursive: true });
  };
  // It prints one line of JSON when all services are ready.
  for await (const line of createInterface(child.stdout as Readable)) {
    if (!line.startsWith('{')) continue;
    const { urls } = JSON.parse(line) as { urls: Record<string, string> };
    process.env.METER_RELAY_URL = urls.relay;
    process.env.METER_INGEST_URL = urls.ingest;
    process.env.METER_FOLD_URL = urls['fold-worker'];
    console.log(`\nTidemark runs without Docker, in ${folder}`);
    return;
  }
  throw new Error(`tidemark start failed in ${folder}: see its message above`);
}

function findCommand(): string {
  const manifest = require.resolve('tidemark/package.json');
  const { bin } = JSON.parse(readFileSync(manifest, 'utf8')) as { bin: { tidemark: string } };
  return path.join(path.dirname(manifest), bin.tidemark);
}

/** Leaves out Tidemark's settings of the shell, which may name a real database. */
async function createEnvironment(): Promise<NodeJS.ProcessEnv> {
  const others = Object.entries(process.env).filter(([name]) => !/^(TIDEMARK|RELAY|INGEST|FOLD|CONSOLE)_/.test(name));
  const [RELAY_ADDR, INGEST_ADDR, FOLD_ADDR, CONSOLE_ADDR] = await findFreeAddresses(4);
  const TIDEMARK_TABLES_DIR = path.join(__dirname, '../tables');
  return { ...Object.fromEntries(others), RELAY_ADDR, INGEST_ADDR, FOLD_ADDR, CONSOLE_ADDR, TIDEMARK_TABLES_DIR };
}

async function findFreeAddresses(count: number): Promise<string[]> {
  const servers = Array.from({ length: count }, () => createServer().listen(0, '127.0.0.1'));
  await Promise.all(servers.map((server) => once(server, 'listening')));
  const addresses = servers.map((server) => `127.0.0.1:${(server.address() as AddressInfo).port}`);
  await Promise.all(servers.map((server) => once(server.close(), 'close')));
  return addresses;
}
