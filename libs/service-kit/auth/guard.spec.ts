import { get } from 'node:http';
import { Controller, Get, Module, Post, Req, Res } from '@nestjs/common';
import type { NestFastifyApplication } from '@nestjs/platform-fastify';
import { Fault } from '@tidemark/kernel';
import { ManualTime } from '@tidemark/kernel/testing';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { ProbesModule } from '../http/probes.ts';
import 'reflect-metadata';
import { faultResponse, json, send } from '../http/response.ts';
import { type Access, type Authenticator, type Grant, refused } from './access.ts';
import {
  assertStillAllowed,
  authWarningsFor,
  callerOf,
  guardOf,
  onTable,
  readCredentials,
  stillAllowed,
} from './guard.ts';
import { createHttp } from '../http/http.ts';
import { createLog } from '../telemetry/log.ts';
import { Metrics } from '../telemetry/metrics.ts';
import { systemClock } from '../process/system.ts';

describe('guard', () => {
  const time = new ManualTime();
  let last: FastifyRequest;
  let meanwhile = (): void => undefined;

  @Controller('streams/:stream/ops')
  class OpsController {
    @Get()
    async get(@Req() request: FastifyRequest, @Res() reply: FastifyReply) {
      last = request;
      meanwhile();
      await assertStillAllowed(request);
      return send(reply, json(JSON.stringify({ caller: callerOf(request) })));
    }

    @Post()
    post(@Res() reply: FastifyReply) {
      return send(reply, json('{}'));
    }
  }

  @Controller('unruled')
  class UnruledController {
    @Get()
    get(@Res() reply: FastifyReply) {
      return send(reply, json('{}'));
    }
  }

  @Module({ controllers: [OpsController, UnruledController] })
  class ThingsModule {}

  const access: Access = ({ method, route, params }) =>
    route === '/streams/:stream/ops'
      ? { action: method === 'GET' ? 'read' : 'write', tenant: null, stream: params.stream ?? '' }
      : undefined;

  const callers: Record<string, readonly Grant[]> = {
    reader: [{ actions: ['read'], tenants: '*', streams: ['a'] }],
    everywhere: [{ actions: ['read', 'write'], tenants: '*', streams: '*' }],
    observer: [{ actions: ['observe'], tenants: '*', streams: '*' }],
    ofTenant: [{ actions: ['read', 'admin'], tenants: ['acme'], streams: '*' }],
    operator: [{ actions: ['read', 'write', 'admin'], tenants: '*', streams: '*' }],
  };

  const authenticator: Authenticator = {
    async authenticate(token) {
      if (token === 'down') throw new Fault('unavailable', 'cannot tell');
      const grants = callers[token];
      return grants === undefined
        ? refused('unknown token')
        : { kind: 'caller', caller: { name: token, grants, roles: [], claims: {} } };
    },
    async watch() {},
    problems: () => [{ kind: 'unsafe', problem: 'any audience is accepted', fix: 'name one' }],
  };

  let app: NestFastifyApplication;

  beforeAll(async () => {
    const probes = { live: () => json('{}'), ready: async () => json('{}') };
    const [log, metrics] = [createLog('test', 'silent'), new Metrics('test')];
    app = await createHttp(
      ProbesModule.around({ module: ThingsModule }, probes, async () => json('{}')),
      {
        bodyBytesMax: 10,
        admit: ({ url }) => (url.startsWith('/streams/admit') ? { status: 415, body: 'no' } : undefined),
        faultResponse: (fault) => ({ ...faultResponse(fault), body: fault.message, contentType: 'text/plain' }),
      },
      {
        log,
        metrics,
        clock: systemClock,
        stopping: new AbortController().signal,
        gate: { guard: guardOf({ authenticator, access, clock: time, log, metrics }) },
      },
    );
    await app.listen(0, '127.0.0.1');
  });
  afterAll(() => app.close());

  async function ask(path: string, token?: string, init: RequestInit = {}) {
    const headers: Record<string, string> = token === undefined ? {} : { authorization: `Bearer ${token}` };
    return fetch(`${await app.getUrl()}${path}`, { ...init, headers });
  }

  test('SEC-1: a caller with the right is served, and the service knows its name', async () => {
    const answer = await ask('/streams/a/ops', 'reader');
    expect([answer.status, await answer.json()]).toEqual([200, { caller: 'reader' }]);
    const basic = `Basic ${Buffer.from('git:reader').toString('base64')}`;
    const answered = await fetch(`${await app.getUrl()}/streams/a/ops`, { headers: { authorization: basic } });
    expect(answered.status).toBe(200);
    expect((await ask('/streams/a/ops', 'reader', { method: 'HEAD' })).status).toBe(200);
  });

  test('SEC-1: without credentials, or with wrong ones, it is 401 with a challenge, in the words of the service', async () => {
    const none = await ask('/streams/a/ops');
    expect([none.status, await none.text()]).toEqual([401, 'credentials are required']);
    expect(none.headers.get('www-authenticate')).toBe(
      'Bearer realm="tidemark", Basic realm="tidemark", charset="UTF-8"',
    );
    expect(none.headers.get('tidemark-outcome')).toBe('not-done');
    expect(none.headers.get('content-type')).toBe('text/plain');
    expect(none.headers.get('x-request-id')).toMatch(/^[0-9a-f-]{36}$/);
    const wrong = await ask('/streams/a/ops', 'nobody');
    expect([wrong.status, await wrong.text()]).toEqual([401, 'the credentials are not valid']);
    expect(wrong.headers.get('www-authenticate')).toContain('error="invalid_token"');
  });

  test('SEC-1: without the right it is 403, which names what is missing', async () => {
    const write = await ask('/streams/a/ops', 'reader', { method: 'POST', body: '{}' });
    expect([write.status, await write.text()]).toEqual([403, 'no grant for write on stream "a"']);
    expect((await ask('/streams/b/ops', 'reader')).status).toBe(403);
  });

  test('SEC-1: a route without a rule is closed to all callers', async () => {
    expect((await ask('/unruled', 'operator')).status).toBe(403);
  });

  test('SEC-1: the caller is checked before anything else, and before the body is read', async () => {
    const large = { method: 'POST', body: 'x'.repeat(11) };
    expect((await ask('/streams/a/ops', undefined, large)).status).toBe(401);
    expect((await ask('/streams/a/ops', 'reader', large)).status).toBe(403);
    expect((await ask('/streams/a/ops', 'operator', large)).status).toBe(413);
    expect((await ask('/streams/admit/ops')).status).toBe(401);
    expect((await ask('/streams/admit/ops', 'operator')).status).toBe(415);
  });

  test('SEC-1: probes need no credentials, metrics an observer or an administrator', async () => {
    expect((await ask('/livez')).status).toBe(200);
    expect((await ask('/readyz')).status).toBe(200);
    expect((await ask('/metrics')).status).toBe(401);
    expect((await ask('/metrics', 'reader')).status).toBe(403);
    expect((await ask('/metrics', 'everywhere')).status).toBe(403);
    expect((await ask('/metrics', 'ofTenant')).status).toBe(403);
    expect((await ask('/metrics', 'observer')).status).toBe(200);
    expect((await ask('/metrics', 'operator')).status).toBe(200);
  });

  test('SEC-1: while tokens cannot be verified, the answer is 503, not 401', async () => {
    const answer = await ask('/streams/a/ops', 'down');
    expect([answer.status, answer.headers.get('retry-after')]).toEqual([503, '5']);
  });

  test('an unknown path or method is answered as such, without credentials', async () => {
    expect((await ask('/nothing')).status).toBe(404);
    expect((await ask('/streams/a/ops', undefined, { method: 'DELETE' })).status).toBe(405);
  });

  test('RLY-1, SEC-1: a path with an empty segment is a 404 for every authenticated caller, whatever its rights', async () => {
    expect((await ask('/streams//ops')).status).toBe(401);
    expect((await ask('/streams//ops', 'reader')).status).toBe(404);
    expect((await ask('/streams//ops', 'operator', { method: 'POST', body: '{}' })).status).toBe(404);
  });

  test('SEC-1: a continuing answer learns within a second that its caller has lost the right', async () => {
    callers.passing = callers.reader!;
    await ask('/streams/a/ops', 'passing');
    const [open, others] = [last, callers.passing];
    const afterASecond = () => (time.advance(1000), stillAllowed(open));
    expect(await afterASecond()).toBe(true);
    callers.passing = [{ actions: ['write'], tenants: '*', streams: ['a'] }];
    expect([await stillAllowed(open), await afterASecond()]).toEqual([true, false]);
    callers.passing = others;
    expect(await afterASecond()).toBe(true);
    delete callers.passing;
    expect(await afterASecond()).toBe(false);
  });

  test('SEC-1: after a wait, a token that has ended is a 401 with a challenge, and a right that has ended a 403', async () => {
    const answerAfter = async (change: () => void) => {
      callers.passing = callers.reader!;
      meanwhile = () => (time.advance(1000), change());
      const answer = await ask('/streams/a/ops', 'passing').finally(() => (meanwhile = () => undefined));
      return [answer.status, await answer.text(), answer.headers.get('www-authenticate')];
    };
    const ended = 'the right to read this stream has ended';
    expect(await answerAfter(() => (callers.passing = []))).toEqual([403, ended, null]);
    expect(await answerAfter(() => delete callers.passing)).toEqual([
      401,
      ended,
      expect.stringMatching(/invalid_token/),
    ]);
  });

  test('SEC-1: frequent checks do not postpone the next real one, and all of them get its result', async () => {
    callers.passing = callers.reader!;
    await ask('/streams/a/ops', 'passing');
    delete callers.passing;
    time.advance(999);
    expect(await stillAllowed(last)).toBe(true);
    time.advance(1);
    expect(await Promise.all([stillAllowed(last), stillAllowed(last)])).toEqual([false, false]);
    expect(await stillAllowed(last)).toBe(false);
  });

  test('SEC-1: a running request does not go on while its token cannot be verified', async () => {
    await ask('/streams/a/ops', 'reader');
    time.advance(1000);
    jest.spyOn(authenticator, 'authenticate').mockRejectedValueOnce(new Fault('unavailable', 'cannot tell'));
    await expect(stillAllowed(last)).rejects.toThrow('cannot tell');
    await expect(assertStillAllowed(last)).rejects.toThrow('cannot tell');
  });

  test('SEC-1: only a caller that may observe everything learns what is wrong with authentication', async () => {
    await ask('/streams/a/ops', 'everywhere');
    expect(authWarningsFor(last)).toEqual([]);
    await ask('/streams/a/ops', 'operator');
    expect(authWarningsFor(last)).toEqual([{ problem: 'any audience is accepted', fix: 'name one' }]);
  });

  const BROWSER = { 'user-agent': 'Mozilla/5.0 (X11)', 'accept-language': 'sv' };

  test.each([
    ["a page's fetch", { 'sec-fetch-dest': 'empty' }, false],
    ["a page's fetch over plain http", { ...BROWSER, accept: '*/*' }, false],
    ['the address bar', { ...BROWSER, 'sec-fetch-dest': 'document' }, true],
    ['the address bar over plain http', { ...BROWSER, accept: 'text/html,*/*' }, true],
    ['PowerShell', { 'user-agent': 'Mozilla/5.0 (Windows NT 10.0) PowerShell/7.4' }, true],
  ])('Basic, which opens a login dialog, is offered to programs and people only: %s', async (_, headers, offered) => {
    const url = `${await app.getUrl()}/streams/a/ops`;
    const challenge = await new Promise((resolve) =>
      get(url, { headers }, (answer) => resolve(answer.resume().headers['www-authenticate'])),
    );
    expect(challenge).toBe(`Bearer realm="tidemark"${offered ? ', Basic realm="tidemark", charset="UTF-8"' : ''}`);
  });
});

test('PAR-8: a partition needs the permission on its table, which is not guessed if the layout cannot be read', async () => {
  const need = { action: 'read', tenant: null, stream: 'acme.calls~1of2' } as const;
  const tableOfPartition = jest.fn().mockResolvedValueOnce('acme.calls').mockRejectedValueOnce(new Error('away'));
  expect(await onTable(need, { tableOfPartition })).toEqual({ action: 'read', tenant: 'acme', stream: 'acme.calls' });
  await expect(onTable(need, { tableOfPartition })).rejects.toThrow('away');
});

test("ERA-8: a table's list of emitted tables takes only read from the table", async () => {
  const list = { tenant: null, stream: 'acme.calls~emitted' };
  expect(await onTable({ ...list, action: 'read' }, undefined)).toMatchObject({ tenant: 'acme', stream: 'acme.calls' });
  for (const action of ['write', 'admin'] as const)
    expect(await onTable({ ...list, action }, undefined)).toMatchObject(list);
});

describe('credentials', () => {
  const basic = (text: string) => `Basic ${Buffer.from(text).toString('base64')}`;
  const token = (token: string) => ({ kind: 'token', token });

  test.each([
    ['Bearer abc', 'abc'],
    ['bearer   abc ', 'abc'],
    [basic('anyone:secret'), 'secret'],
    [basic('secret:'), 'secret'],
    [basic('a:b:c'), 'b:c'],
    [basic(':s'), 's'],
  ])('SEC-1: the token of %s is %s', (header, expected) => {
    expect(readCredentials(header)).toEqual(token(expected));
  });

  test('SEC-1: no header is no credentials, and anything else is none that can be read', () => {
    expect(readCredentials(undefined)).toEqual({ kind: 'none' });
    for (const header of [
      '',
      'Bearer',
      'Bearer ',
      'abc',
      'Digest x',
      'Basic !!!',
      basic('x'),
      basic(':'),
      'Bearer a b',
    ])
      expect([header, readCredentials(header)]).toEqual([header, { kind: 'unreadable' }]);
  });
});
