import { createHash } from 'node:crypto';
import { writeFileSync } from 'node:fs';
import path from 'node:path';
import { setTimeout as after } from 'node:timers/promises';
import { until } from '@tidemark/kernel/testing';
import { post } from '../testing/http.ts';
import {
  ANSWER,
  BODY,
  LIVEZ,
  PUSH,
  draining,
  folder,
  keptConnection,
  service,
  slowPush,
  start,
  useRelay,
} from './single-relay.ts';

useRelay();

test('OPS-3: a service reports not ready, serves on for a while, answers open requests, and exits 0 despite idle connections', async () => {
  const { url, signal } = await start({ TIDEMARK_PRESTOP_SECS: '8', TIDEMARK_BODY_RATE: '0' });
  const idle = await Promise.all(Array.from({ length: 50 }, () => keptConnection(url)));
  const slow = await Promise.all(Array.from({ length: 10 }, () => slowPush(url)));
  signal();
  await until(() => draining(url));
  const late = await post(url + PUSH, BODY);
  expect([late.status, late.headers.get('connection'), await late.text()]).toEqual([200, 'close', ANSWER]);
  idle[0]?.write(LIVEZ);
  expect(await idle[0]?.all()).toMatch(/connection: close\r\n[^]*"ok"\}$/);
  for (const client of idle) expect(await client.all()).not.toContain('RESET');
  for (const { finish } of slow) finish();
  for (const { client } of slow) {
    const text = await client.all();
    expect(text).toMatch(/HTTP\/1\.1 200 OK\r\n[^]*connection: close\r\n/);
    expect(text.endsWith(ANSWER)).toBe(true);
  }
  expect(await service.exited).toMatchObject({ code: 0, stderr: '' });
}, 120_000);

test('OPS-3: what is still open at the deadline is cut off, and the exit is in order', async () => {
  const { url, signal } = await start({ TIDEMARK_DRAIN_SECS: '1', TIDEMARK_BODY_RATE: '0' });
  const { client } = await slowPush(url);
  signal();
  expect(await client.all()).not.toContain('HTTP/1.1 200');
  const { code, stdout } = await service.exited;
  expect(code).toBe(0);
  expect(stdout).toContain(
    '"connections":1,"message":"closed connections with open requests at the shutdown deadline"',
  );
});

test('OPS-3: a second signal ends a service at once, also while it serves on', async () => {
  const { url, signal } = await start({ TIDEMARK_PRESTOP_SECS: '600', TIDEMARK_BODY_RATE: '0' });
  const { client } = await slowPush(url);
  signal();
  await until(() => draining(url));
  // Later than the echo of one and the same wish to stop.
  await after(400);
  signal();
  expect((await service.exited).code).toBe(1);
  await client.all();
});

test('SEC-1: a stream of events ends when its token is taken out of the file, and one whose token is left goes on', async () => {
  const file = path.join(folder, 'tokens.json');
  const write = (...names: string[]) => {
    const grants = [{ actions: ['read'], streams: '*' }];
    const hashOf = (token: string) => `sha256:${createHash('sha256').update(token).digest('hex')}`;
    writeFileSync(file, JSON.stringify({ tokens: names.map((name) => ({ name, hash: hashOf(name), grants })) }));
  };
  write('revoked', 'kept');
  const auth = { TIDEMARK_AUTH: 'tokens', TIDEMARK_TOKENS_FILE: file, RELAY_TAIL_HEARTBEAT_MS: '100' };
  const { url } = await start({ ...auth, RELAY_INTAKE: 'off' });
  const ask = (token: string) =>
    fetch(url + PUSH, { headers: { accept: 'text/event-stream', authorization: `Bearer ${token}` } });
  const [revoked, kept] = await Promise.all(['revoked', 'kept'].map(ask));
  write('kept');
  expect(await revoked?.text()).toMatch(/^retry: \d+\n\n/);
  expect((await ask('revoked')).status).toBe(401);
  const reader = kept!.body!.getReader();
  for (let beats = 0; beats < 20; beats++) expect((await reader.read()).done).toBe(false);
  await reader.cancel();
});
