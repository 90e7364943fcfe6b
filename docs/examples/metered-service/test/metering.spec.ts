import { randomUUID } from 'node:crypto';
import type { INestApplication } from '@nestjs/common';
import { NestFactory } from '@nestjs/core';
import { Meter } from 'tidemark/client';
import { AppModule } from '../src/app.module';
import { readUsage } from './usage';

let app: INestApplication;
let customer: string;

beforeEach(async () => {
  // All tests share one Tidemark, and a customer of its own keeps each apart.
  customer = randomUUID();
  app = await NestFactory.create(AppModule, { logger: ['error'] });
  await app.listen(0, '127.0.0.1');
});

afterEach(() => app.close());

async function shout(text: string, caller: string): Promise<number> {
  const response = await fetch(`${await app.getUrl()}/shout/${text}`, { headers: { 'x-customer': caller } });
  return response.status;
}

test('a request that is not served is not billed', async () => {
  expect(await shout('', customer)).toBe(404);
  await app.get(Meter).flush();
  expect(await readUsage(customer)).toEqual([]);
});

test('a customer is billed for their own requests and characters', async () => {
  await shout('hello', customer);
  await shout('hello', customer);
  await shout('other', randomUUID());
  await app.get(Meter).flush();
  expect(await readUsage(customer)).toMatchObject([{ count: '2', sum: { characters: '10' } }]);
});

test('a shutdown posts the events that are still waiting', async () => {
  const meter = app.get(Meter);
  for (let n = 0; n < 2500; n++) meter.record({ customer, characters: 2 });
  await app.close();
  expect(await readUsage(customer)).toMatchObject([{ count: '2500', sum: { characters: '5000' } }]);
});
