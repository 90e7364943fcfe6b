import { mkdtempSync, rmSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { RawClient } from './raw-client.ts';
import { ServiceProcess, buildServices } from '../testing/service-process.ts';

export const PUSH = '/streams/s/ops';
export const BODY = '{"ops":[]}';
export const ANSWER = '{"appended":0}';
export const LIVEZ = 'GET /livez HTTP/1.1\r\nHost: x\r\n\r\n';

export let folder: string;
export let service: ServiceProcess;

export async function start(env: NodeJS.ProcessEnv = {}): Promise<{ url: string; pid: number; signal: () => void }> {
  service = new ServiceProcess('relay', { TIDEMARK_DATA: folder, RELAY_ADDR: '127.0.0.1:0', ...env });
  const { address, pid } = await service.logs(({ message }) => message === 'listening');
  return { url: String(address), pid: Number(pid), signal: () => process.kill(Number(pid), 'SIGTERM') };
}

export async function keptConnection(url: string): Promise<RawClient> {
  const client = new RawClient(url);
  client.write(LIVEZ);
  await client.until(/"ok"\}$/);
  return client;
}

export const pushHead = (bytes: number) =>
  `POST ${PUSH} HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nContent-Length: ${bytes}\r\n`;

/** A request that is in the middle of its body, and what sends the rest. */
export async function slowPush(url: string): Promise<{ client: RawClient; finish: () => void }> {
  const client = new RawClient(url);
  client.write(`${pushHead(BODY.length)}Expect: 100-continue\r\n\r\n`);
  await client.until(/100 Continue/);
  client.write(BODY.slice(0, 3));
  return { client, finish: () => client.write(BODY.slice(3)) };
}

export const draining = async (url: string) => {
  const answer = await fetch(`${url}/readyz`, { headers: { connection: 'close' } });
  if (answer.status === 503) expect(answer.headers.get('tidemark-outcome')).toBe('not-done');
  return answer.status === 503 && (await answer.text()) === '{"status":"draining"}';
};

/** Gives each test a folder, and ends the relay that it has started. */
export function useRelay(): void {
  beforeAll(buildServices, 120_000);
  beforeEach(() => (folder = mkdtempSync(path.join(os.tmpdir(), 'tidemark-life-'))));
  afterEach(async () => {
    await service.destroy();
    rmSync(folder, { recursive: true });
  });
}
