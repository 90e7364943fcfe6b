import { AsyncLocalStorage } from 'node:async_hooks';
import type { DynamoDBClient } from '@aws-sdk/client-dynamodb';
import type { CommandSender, SendingOptions } from './client.ts';

const callOptions = new AsyncLocalStorage<SendingOptions>();

/**
 * Makes an SDK client resolve its middleware once for each type of command, instead of for every call. All middleware
 * still runs. The SDK skips its cache if a call has options, so the returned client passes those to the HTTP handler
 * through the async context.
 */
export function withMiddlewareCache<Client>(client: Client): Client {
  const sdk = client as DynamoDBClient;
  const { requestHandler } = sdk.config;
  const handle = requestHandler.handle.bind(requestHandler);
  requestHandler.handle = (request) => handle(request, callOptions.getStore());
  sdk.config.cacheMiddleware = true;

  const caching: CommandSender = {
    send: (command, options) => callOptions.run(options, () => sdk.send(command as Parameters<typeof sdk.send>[0])),
  };
  return caching as Client;
}
