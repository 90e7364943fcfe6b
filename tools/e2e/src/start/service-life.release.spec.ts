/** A relay under large and slow bodies. */
import { readFileSync } from 'node:fs';
import { PUSH_BODY_BYTES_MAX } from '@tidemark/kernel';
import { until } from '@tidemark/kernel/testing';
import { post } from '../testing/http.ts';
import { RawClient } from './raw-client.ts';
import { BODY, PUSH, pushHead, start, useRelay } from './single-relay.ts';

useRelay();

test('OPS-4: bodies of 480 MB that come together are read one by one or refused, in flat memory', async () => {
  const { url, pid } = await start({ TIDEMARK_BODIES_BYTES: String(2 * PUSH_BODY_BYTES_MAX), RELAY_INTAKE: 'off' });
  const body = Buffer.alloc(PUSH_BODY_BYTES_MAX, ' ');
  body.write(BODY);
  const beforeKb = peakKb(pid);
  const clients = Array.from({ length: 60 }, () => new RawClient(url));
  for (const client of clients) client.write(`${pushHead(body.length)}\r\n`);
  // Every body is on its way before the first is read to its end.
  for (const client of clients) client.write(body.subarray(0, -1));
  for (const client of clients) client.write(body.subarray(-1));
  const answers = await Promise.all(clients.map((client) => client.until(/\r\n\r\n.+$/)));
  const statuses = answers.map((answer) => /^HTTP\/1\.1 (\d+)/.exec(answer)?.[1]);
  expect(new Set(statuses)).toEqual(new Set(['200', '503']));
  expect(peakKb(pid) - beforeKb).toBeLessThan(240_000);
  for (const { socket } of clients) socket.destroy();
});

test('OPS-4: 32 clients that announce 8 MiB and send a byte now and then are sent away, and pushes go on', async () => {
  const { url } = await start({ RELAY_INTAKE: 'off' });
  const push = () => post(url + PUSH, BODY);
  const clients = Array.from({ length: 32 }, () => new RawClient(url));
  for (const client of clients) client.write(`${pushHead(PUSH_BODY_BYTES_MAX)}\r\n `);
  await until(async () => (await push()).status === 503);
  const trickle = setInterval(() => clients.forEach((client) => client.write(' ')), 500);
  for (const client of clients) {
    const answer = await client.until(/\r\n\r\n.+$/);
    expect(answer).toMatch(/^HTTP\/1\.1 408 [^]*\r\n\r\nthe body arrived too slowly/);
    expect(answer).toMatch(/^tidemark-outcome: not-done\r$/m);
  }
  const { status } = await push();
  clearInterval(trickle);
  expect(status).toBe(200);
  for (const { socket } of clients) socket.destroy();
}, 120_000);

function peakKb(pid: number): number {
  return Number(/^VmHWM:\s+(\d+) kB$/m.exec(readFileSync(`/proc/${pid}/status`, 'utf8'))?.[1]);
}
