import { Controller, Delete, Get, Module, Patch, Post, Put, Res, type Type } from '@nestjs/common';
import type { NestFastifyApplication } from '@nestjs/platform-fastify';
import { Fault } from '@tidemark/kernel';
import type { FastifyReply } from 'fastify';
import 'reflect-metadata';
import { faultResponse } from './response.ts';
import { corsOrigins, type CorsOrigins } from './cors.ts';
import { createHttp } from './http.ts';
import { createLog } from '../telemetry/log.ts';
import { Metrics } from '../telemetry/metrics.ts';
import { systemClock } from '../process/system.ts';

@Controller('things')
class ThingsController {
  @Get()
  get(@Res() reply: FastifyReply) {
    return reply.header('tidemark-seq', '7').send('{}');
  }
}

@Controller('drafts')
class DraftsController {
  @Post()
  create(): void {}

  @Put(':id')
  replace(): void {}

  @Patch(':id')
  change(): void {}

  @Delete(':id')
  remove(): void {}
}

@Module({ controllers: [ThingsController] })
class ThingsModule {}

let app: NestFastifyApplication;
afterEach(() => app.close());

async function start(cors: CorsOrigins | null, controllers: Type[] = []): Promise<void> {
  const nobody = async () => faultResponse(new Fault('denied', 'no'));
  app = await createHttp(
    { module: ThingsModule, controllers },
    { bodyBytesMax: 10 },
    {
      log: createLog('test', 'silent'),
      metrics: new Metrics('test'),
      clock: systemClock,
      stopping: new AbortController().signal,
      gate: { cors, guard: cors === null ? null : nobody },
    },
  );
  await app.init();
}

const ORIGIN = 'https://app.example.org';
const ask = (method: 'GET' | 'OPTIONS', headers: Record<string, string>) =>
  app.inject({ method, url: '/things', headers });
const preflight = (origin: string) => ask('OPTIONS', { origin, 'access-control-request-method': 'GET' });

test('SEC-1: without the setting OPTIONS is 405 and no answer speaks of origins', async () => {
  await start(null);
  expect((await preflight(ORIGIN)).statusCode).toBe(405);
  const answer = await ask('GET', { origin: ORIGIN });
  expect(answer.statusCode).toBe(200);
  expect(Object.keys(answer.headers).filter((name) => /^access-control|^vary$/.test(name))).toEqual([]);
});

test.each(['/things?a=%zz', '/thi%zzngs'])('SEC-1: the page may read why %s was refused, too', async (url) => {
  await start([ORIGIN]);
  const { statusCode, headers } = await app.inject({ method: 'GET', url, headers: { origin: ORIGIN } });
  expect([statusCode, headers['access-control-allow-origin']]).toEqual([400, ORIGIN]);
  expect(headers['access-control-expose-headers']).toContain('Retry-After');
});

test('SEC-1: a preflight of a named origin is answered without credentials', async () => {
  await start([ORIGIN, 'http://localhost:3000']);
  const { statusCode, headers } = await preflight(ORIGIN);
  expect(statusCode).toBe(204);
  expect(headers).toMatchObject({
    'access-control-allow-origin': ORIGIN,
    'access-control-allow-methods': 'GET, HEAD',
    vary: 'Origin',
  });
  expect(headers['access-control-allow-headers']).toMatch(/^Authorization, Content-Type,/);
  expect(headers['access-control-allow-credentials']).toBeUndefined();
});

test.each(['/drafts/1', '/things', '/no/route'])(
  'a preflight of %s allows every method that a route has',
  async (url) => {
    await start([ORIGIN], [DraftsController]);
    const asked = { origin: ORIGIN, 'access-control-request-method': 'PUT' };
    const { statusCode, headers } = await app.inject({ method: 'OPTIONS', url, headers: asked });
    expect([statusCode, headers['access-control-allow-methods']]).toEqual([204, 'DELETE, GET, HEAD, PATCH, POST, PUT']);
  },
);

test('SEC-1: another origin gets no CORS headers, and needs credentials like all callers', async () => {
  await start([ORIGIN]);
  for (const origin of ['https://app.example.org.evil.net', 'http://app.example.org', 'null']) {
    expect((await preflight(origin)).statusCode).toBe(405);
    const answer = await ask('GET', { origin });
    expect([answer.statusCode, answer.headers['access-control-allow-origin']]).toEqual([403, undefined]);
    expect(answer.headers.vary).toBe('Origin');
  }
});

test('SEC-1: refusals have CORS headers too', async () => {
  await start('*');
  const { statusCode, headers } = await ask('GET', { origin: ORIGIN });
  expect([statusCode, headers['access-control-allow-origin']]).toEqual([403, '*']);
  expect(headers['access-control-expose-headers']).toBe(
    'Tidemark-Seq, Tidemark-Repeated, Tidemark-Head, Tidemark-Floor, Tidemark-Lost-After, Tidemark-Partitions, Tidemark-Op, Tidemark-Outcome, Tidemark-Warning, Retry-After, X-Request-Id, Accept-Encoding, Allow, Link, WWW-Authenticate, Date',
  );
});

test('the setting accepts * or exact origins', () => {
  expect(corsOrigins.parse('*')).toBe('*');
  expect(corsOrigins.parse('https://a.example, http://b.example:8080')).toEqual([
    'https://a.example',
    'http://b.example:8080',
  ]);
  for (const bad of [
    'https://a.example/',
    'a.example',
    '*.example',
    'https://a.example,*',
    'null',
    'https://A.example',
  ])
    expect([bad, corsOrigins.safeParse(bad).success]).toEqual([bad, false]);
});
