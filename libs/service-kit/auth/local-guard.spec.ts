import { ManualTime } from '@tidemark/kernel/testing';
import type { FastifyRequest } from 'fastify';
import { faultResponse } from '../http/response.ts';
import { isFromElsewhere, LocalGuard } from './local-guard.ts';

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

const proxied = (url: string) =>
  ({ routeOptions: { url }, headers: { 'x-forwarded-for': '203.0.113.7' } }) as unknown as FastifyRequest;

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
