import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { readdirSync, readFileSync } from 'node:fs';
import { get, type IncomingMessage } from 'node:http';
import { tmpdir } from 'node:os';
import { OwnFolder, type Server, ServerAbsent, startOnFreePort, startServices } from '@tidemark/tools-services';
import { NODE_FLAGS } from '../idle/idle-process.ts';
import type { SystemServer } from './system.ts';

export async function ownServer(name: 'postgres' | 'nats'): Promise<Server> {
  const service = (await startServices({ [name]: true }))[name];
  if (service.kind === 'started') return service.server;
  throw new ServerAbsent(service.kind === 'absent' ? service.reason : `${name} was not started`);
}

/** An HTTP server in Node, in a new working directory and with these variables only. All get the same V8 options. */
export async function nodeServer(entry: string, env: (port: number) => Record<string, string>): Promise<Server> {
  const folder = await OwnFolder.make(tmpdir(), 'bench');
  return startOnFreePort(folder, async (port) => ({
    name: entry,
    endpoint: `http://127.0.0.1:${port}`,
    folder,
    file: 'env',
    args: ['-i', ...Object.entries(env(port)).map((pair) => pair.join('=')), process.execPath, ...NODE_FLAGS, entry],
    stopSignal: 'SIGKILL',
    dropSignal: 'SIGKILL',
    answers: async () => {
      const answer = await fetch(`http://127.0.0.1:${port}/readyz`);
      const text = await answer.text();
      if (answer.status >= 500) throw new Error(text);
    },
  }));
}

/** Without compression, which only costs time on loopback. */
export async function getJson<T>(url: string): Promise<T> {
  const [answer] = (await once(get(url, { agent: false }), 'response')) as [IncomingMessage];
  const text = Buffer.concat(await answer.toArray()).toString();
  if (answer.statusCode !== 200) throw new Error(`${url}: ${answer.statusCode} ${text}`);
  return JSON.parse(text) as T;
}

const pidsOf = (servers: readonly SystemServer[]): number[] => servers.flatMap(({ pids }) => pids);

export const procText = (file: string): string => unlessEnded(() => readFileSync(`/proc/${file}`, 'utf8')) ?? '';

function unlessEnded<T>(use: () => T): T | undefined {
  try {
    return use();
  } catch (error) {
    if (['ENOENT', 'ESRCH'].includes((error as NodeJS.ErrnoException).code ?? '')) return undefined;
    throw error;
  }
}

/** Microseconds on a processor so far, by thread id. A main thread has the id of its process. */
export function threadTimes(servers: readonly SystemServer[]): Map<number, number> {
  const times = new Map<number, number>();
  for (const pid of pidsOf(servers))
    for (const thread of unlessEnded(() => readdirSync(`/proc/${pid}/task`)) ?? [])
      times.set(Number(thread), Number(procText(`${pid}/task/${thread}/schedstat`).split(' ')[0]) / 1000);
  return times;
}

/** The sync calls of the servers during the work, or why strace cannot count them. */
export async function countSyncs(
  servers: readonly SystemServer[],
  work: () => Promise<unknown>,
): Promise<number | string> {
  const pids = pidsOf(servers);
  if (pids.length === 0) return 'no process runs';
  const strace = spawn('strace', ['-f', '-e', 'trace=fsync,fdatasync,msync', '-p', pids.join()]);
  const ended = once(strace, 'close').then(
    () => output.split('\n')[0] as string,
    (error: Error) => error.message,
  );
  const attached = Promise.withResolvers<null>();
  let output = '';
  strace.stderr.on('data', (chunk) => (output += chunk));
  strace.stderr.on('data', function watch() {
    // A line for each process, also for one that has ended since.
    if (output.split('\n').length <= pids.length || !output.includes(' attached')) return;
    strace.stderr.off('data', watch);
    attached.resolve(null);
  });
  const problem = await Promise.race([attached.promise, ended]);
  if (problem !== null) return problem;
  await work().finally(() => strace.kill('SIGINT'));
  await ended;
  return output.match(/\b(fsync|fdatasync|msync)\(/g)?.length ?? 0;
}
