import { once } from 'node:events';
import { type ServerResponse, createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { DynamoDBClient, GetItemCommand } from '@aws-sdk/client-dynamodb';
import { until } from '@tidemark/kernel/testing';
import type { SendingOptions } from './client.ts';
import { clientSettings } from './connect.ts';
import { withMiddlewareCache } from './middleware-cache.ts';

test('calls share their middleware, but each has its own signal, callback and credentials', async () => {
  const held: ServerResponse[] = [];
  await using server = createServer((_request, response) => held.push(response));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const sdk = new DynamoDBClient({
    ...clientSettings({ endpoint, region: 'us-east-1' }, 2),
    credentials: async () => ({ accessKeyId: `key${held.length}`, secretAccessKey: 'spec', expiration: new Date(0) }),
  });
  using _closing = { [Symbol.dispose]: () => sdk.destroy() };
  const middleware = jest.fn((next) => next);
  sdk.middlewareStack.add(middleware);
  const client = withMiddlewareCache(sdk);
  const send = (options: SendingOptions) =>
    client.send(new GetItemCommand({ TableName: 'table', Key: { id: { S: 'a' } } }), options);

  const sending = jest.fn();
  const first = send({ sending });
  await until(() => held.length === 1);
  const timeout = new AbortController();
  const second = send({ abortSignal: timeout.signal });
  await until(() => held.length === 2);
  timeout.abort();
  await expect(second).rejects.toMatchObject({ name: 'AbortError' });
  held[0]!.end('{"Item":{"id":{"S":"a"}}}');

  expect(await first).toMatchObject({ Item: { id: { S: 'a' } } });
  expect(sending.mock.calls).toEqual([[false], [true]]);
  expect(held.map(({ req }) => /Credential=(\w+)/.exec(req.headers.authorization!)![1])).toEqual(['key0', 'key1']);
  expect(middleware).toHaveBeenCalledTimes(1);
});
