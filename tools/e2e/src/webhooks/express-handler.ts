import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { copyFileSync, symlinkSync } from 'node:fs';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import path from 'node:path';
import { text } from 'node:stream/consumers';
import { until } from '@tidemark/kernel/testing';
import { onDemand } from '../testing/application.ts';
import { freePorts } from '../testing/launcher.ts';
import { root } from '../testing/root.ts';

export interface ExpressHandler {
  readonly url: string;
  readonly requests: { id: string; body: string; status: number }[];
  /** By the number of a request: runs after the handler has handled it, and the response is then lost. */
  readonly mishaps: Map<number, () => unknown>;
  /** Resolves to the lines that the handler has printed. */
  stop(): Promise<string[]>;
}

/** Runs the manual's handler behind a proxy that can lose responses. The folder must have the file `secret`. */
export async function startHandler(folder: string): Promise<ExpressHandler> {
  symlinkSync(await onDemand('express', 'svix'), path.join(folder, 'node_modules'));
  copyFileSync(path.join(root, 'docs/examples/handler.mjs'), path.join(folder, 'handler.mjs'));
  const [port] = await freePorts(1);
  const target = `http://127.0.0.1:${port}/in`;
  const args = ['handler.mjs', String(port), 'secret'];
  const child = spawn(process.execPath, args, { cwd: folder, stdio: ['ignore', 'pipe', 'pipe'] });
  const [printed, errors] = [text(child.stdout), text(child.stderr)];
  await until(async () => {
    if (child.exitCode !== null) throw new Error(await errors);
    return (await fetch(target).catch(() => null)) !== null;
  });
  const requests: ExpressHandler['requests'] = [];
  const mishaps: ExpressHandler['mishaps'] = new Map();
  const forward = async (request: IncomingMessage, response: ServerResponse): Promise<unknown> => {
    const [body, headers] = [await text(request), request.headers as Record<string, string>];
    const { status } = await fetch(target, { method: 'POST', headers, body });
    const mishap = mishaps.get(requests.push({ id: headers['webhook-id']!, body, status }));
    await mishap?.();
    return mishap ? response.destroy() : response.writeHead(status).end();
  };
  const proxy = createServer((request, response) => void forward(request, response).catch(() => response.destroy()));
  await once(proxy.listen(0, '127.0.0.1'), 'listening');
  const stop = async (): Promise<string[]> => {
    proxy.close().closeAllConnections();
    child.kill();
    return (await printed).trimEnd().split('\n');
  };
  return { url: `http://127.0.0.1:${(proxy.address() as AddressInfo).port}/in`, requests, mishaps, stop };
}
