import {
  BadRequestException,
  Controller,
  Get,
  HttpException,
  Injectable,
  Module,
  NotFoundException,
  PayloadTooLargeException,
  Post,
  ServiceUnavailableException,
  UnauthorizedException,
  UseGuards,
} from '@nestjs/common';
import type { NestFastifyApplication } from '@nestjs/platform-fastify';
import { INTERNAL_ERROR } from '@tidemark/kernel';
import 'reflect-metadata';
import { systemClock } from '../process/system.ts';
import { createLog } from '../telemetry/log.ts';
import { Metrics } from '../telemetry/metrics.ts';
import { createHttp } from './http.ts';

@Injectable()
class Orders {
  list() {
    return ['first'];
  }
}

@Controller('orders')
class OrdersController {
  readonly #orders: Orders;

  constructor(orders: Orders) {
    this.#orders = orders;
  }

  @Get()
  list() {
    return this.#orders.list();
  }

  @Post()
  @UseGuards({ canActivate: () => false })
  add() {}
}

@Module({ controllers: [OrdersController], providers: [Orders] })
class OrdersModule {}

let app: NestFastifyApplication;

beforeAll(async () => {
  const parts = { log: createLog('test', 'silent'), metrics: new Metrics('test'), clock: systemClock };
  const stopping = new AbortController().signal;
  const options = { bodyBytesMax: 100, bounds: { lingerMsMax: 0 } };
  app = await createHttp({ module: OrdersModule }, options, { ...parts, stopping });
  await app.init();
});

afterAll(() => app.close());

test('a provider is injected by its type', async () => {
  expect((await app.inject({ url: '/orders' })).json()).toEqual(['first']);
});

test('a guard that returns false gives a 403', async () => {
  const response = await app.inject({ method: 'POST', url: '/orders' });
  expect([response.statusCode, response.json()]).toEqual([403, { error: 'Forbidden resource' }]);
});

test.each([
  [400, 'the amount is negative', new BadRequestException('the amount is negative')],
  [400, 'no id; no amount', new BadRequestException(['no id', 'no amount'])],
  [401, 'Unauthorized', new UnauthorizedException()],
  [402, 'declined', new HttpException('declined', 402, { cause: { statusCode: 400 } })],
  [403, 'not yours', new HttpException({ status: 403, error: 'not yours' }, 403)],
  [404, 'no such order', new NotFoundException('no such order')],
  [413, 'too many items', new PayloadTooLargeException('too many items')],
  [429, 'slow down', new HttpException('slow down', 429)],
  [503, INTERNAL_ERROR, new ServiceUnavailableException('secret.example is down')],
  [500, INTERNAL_ERROR, new HttpException('no error has this status', 200)],
])("OPS-6: an exception of Nest gives a %d with '%s', and an unknown outcome", async (status, error, exception) => {
  jest.spyOn(app.get(Orders), 'list').mockImplementationOnce(() => {
    throw exception;
  });
  const response = await app.inject({ url: '/orders' });
  expect([response.statusCode, response.json()]).toEqual([status, { error }]);
  expect(response.headers['tidemark-outcome']).toBe('unknown');
});

test.each([
  [400, 'invalid request body', { 'content-length': '5' }],
  [415, 'the Content-Type is malformed', { 'content-type': '/' }],
])("OPS-6: a body that Fastify refuses gives a %d with '%s', and is not done", async (status, error, headers) => {
  const response = await app.inject({ method: 'POST', url: '/orders', payload: 'abc', headers });
  expect([response.statusCode, response.json()]).toEqual([status, { error }]);
  expect(response.headers['tidemark-outcome']).toBe('not-done');
});
