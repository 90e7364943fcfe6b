import { ManualTime } from '@tidemark/kernel/testing';
import type { FastifyRequest } from 'fastify';
import { faultResponse } from '../http/response.ts';
import { isForOtherHost, isFromElsewhere, LocalGuard } from './local-guard.ts';

test.each([
  [{}, false],
  [{ 'x-forwarded-host': 'localhost:3000' }, false],
  [{ 'x-forwarded-for': '::1' }, false],
  [{ 'x-forwarded-for': '::ffff:127.0.0.1, 127.0.0.1:5000', 'x-real-ip': '127.0.0.1' }, false],
  [{ forwarded: 'proto=http;For="[::1]:5000", for=127.0.0.1;host=localhost' }, false],
  [{ 'x-forwarded-for': '203.0.113.7' }, true],
  [{ 'x-forwarded-for': '127.0.0.1, 203.0.113.7' }, true],
  [{ 'x-forwarded-for': '203.0.113.7, 127.0.0.1' }, true],
  [{ 'x-forwarded-for': '127.0.0.1', 'x-real-ip': '2001:db8::1' }, true],
  [{ 'x-forwarded-for': '' }, true],
  [{ 'x-real-ip': '127.0.0.1.example.org' }, true],
  [{ forwarded: 'for=127.0.0.1, for=203.0.113.7' }, true],
  [{ forwarded: 'by=127.0.0.1;proto=https' }, true],
])('SEC-1: a request with the headers %j is from elsewhere: %s', (headers, expected) => {
  expect(isFromElsewhere(headers)).toBe(expected);
});

test.each([
  [{}, false],
  [{ host: '127.0.0.1:8787' }, false],
  [{ host: '[::1]:8787' }, false],
  [{ host: 'LocalHost.:8787', 'x-forwarded-host': 'shop.localhost:3000' }, false],
  [{ host: 'host.docker.internal:8788', forwarded: 'for=127.0.0.1;host="localhost:3000"' }, false],
  [{ host: '0.0.0.0:8787' }, false],
  [{ host: '10.0.2.2:8787' }, false],
  [{ host: 'host.containers.internal:8787' }, false],
  [{ host: 'host.lima.internal:8787' }, false],
  [{ host: '10.0.2.20:8787' }, true],
  [{ host: 'host.lima.internal.example.com' }, true],
  [{ host: 'hooks.example.com' }, true],
  [{ host: '192.0.2.7:8787' }, true],
  [{ host: 'localhost.example.com' }, true],
  [{ host: 'notlocalhost' }, true],
  [{ host: '127.0.0.1:8787', 'x-forwarded-host': 'localhost, hooks.example.com' }, true],
  [{ host: '127.0.0.1:8787', forwarded: 'for=127.0.0.1;host=hooks.example.com' }, true],
])('SEC-1: a request with the headers %j is for another host: %s', (headers, expected) => {
  expect(isForOtherHost(headers)).toBe(expected);
});

test('SEC-1: under another host name only probes, metrics and signed posts pass', async () => {
  const guard = new LocalGuard(new ManualTime(), ['/signed']);
  const statusOf = async (url: string) => {
    const request = { routeOptions: { url }, headers: { host: 'hooks.example.com' } } as unknown as FastifyRequest;
    return (await guard.check(request, faultResponse))?.status ?? 200;
  };
  const routes = ['/v1/ingest', '/readyz', '/metrics', '/signed'];
  expect(await Promise.all(routes.map(statusOf))).toEqual([503, 200, 200, 200]);
  expect(await guard.check(proxied('/metrics'), faultResponse)).toMatchObject({ status: 503 });
});

test.each([
  ['1.0', { host: '127.0.0.1:8788' }, 503],
  ['1.0', { host: '127.0.0.1:8788', 'x-forwarded-for': '127.0.0.1' }, 200],
  ['1.0', {}, 200],
  ['1.1', { host: '127.0.0.1:8788' }, 200],
])('SEC-1: HTTP/%s with the headers %j, as nginx sends them, gets a %d', async (httpVersion, headers, status) => {
  const request = { routeOptions: { url: '/v1/ingest' }, headers, raw: { httpVersion } } as unknown as FastifyRequest;
  expect((await new LocalGuard(new ManualTime()).check(request, faultResponse))?.status ?? 200).toBe(status);
});

const proxied = (url: string) =>
  ({ routeOptions: { url }, raw: {}, headers: { 'x-forwarded-for': '203.0.113.7' } }) as unknown as FastifyRequest;

test('SEC-1: a proxied request gets a 503 that names the setting, and a warning stays for a minute', async () => {
  const time = new ManualTime();
  const guard = new LocalGuard(time);
  expect([await guard.check(proxied('/readyz'), faultResponse), guard.warnings()]).toEqual([undefined, []]);
  const namesSetting = expect.stringContaining('set TIDEMARK_AUTH');
  expect(await guard.check(proxied('/v1/ingest'), faultResponse)).toMatchObject({ status: 503, body: namesSetting });
  time.advance(59_999);
  expect(guard.warnings()).toEqual([namesSetting]);
  time.advance(1);
  expect(guard.warnings()).toEqual([]);
});

test('SEC-1: a route that checks signatures refuses a proxied request only if it has no valid one', async () => {
  const guard = new LocalGuard(new ManualTime(), ['/signed']);
  const request = proxied('/signed');
  expect([await guard.check(request, faultResponse), guard.warnings()]).toEqual([undefined, []]);
  expect(request.withheldRefusal?.()).toMatchObject({ status: 503, body: expect.stringContaining('valid signature') });
  expect(guard.warnings()).toHaveLength(1);
});
