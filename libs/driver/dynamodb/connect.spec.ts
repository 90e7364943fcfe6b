import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { DynamoDBClient, GetItemCommand, PutItemCommand } from '@aws-sdk/client-dynamodb';
import { ManualTime, SeededRandom, until } from '@tidemark/kernel/testing';
import { Surroundings } from '../testing/aws/index.ts';
import { sharedLookup } from '../lookup.ts';
import type { DynamoClient, SendingOptions } from './client.ts';
import { clientSettings, connect, openWith, placeSettings } from './connect.ts';
import { mapWriteError } from './errors.ts';

test('DDP-6: of a place only what is given is set, so that the SDK finds the rest in its environment', () => {
  expect(placeSettings({ endpoint: undefined, region: 'eu-central-1', credentials: undefined })).toEqual({
    region: 'eu-central-1',
  });
  const credentials = { accessKeyId: 'a', secretAccessKey: 's' };
  expect(placeSettings({ endpoint: 'http://127.0.0.1:8000', credentials })).toEqual({
    endpoint: 'http://127.0.0.1:8000',
    credentials,
  });
});

test('OPS-4: a client sends once, whatever the environment says, bounds that, and has a connection for each call that it sends', () => {
  const agent = { maxSockets: 7, lookup: sharedLookup };
  expect(clientSettings({ region: 'eu-central-1' }, 7)).toEqual({
    region: 'eu-central-1',
    maxAttempts: 1,
    retryMode: 'standard',
    extensions: [{ configure: expect.any(Function) }],
    requestHandler: {
      requestTimeout: 5000,
      throwOnRequestTimeout: true,
      connectionTimeout: 2000,
      httpAgent: agent,
      httpsAgent: agent,
    },
  });
});

test('OPS-3: the connections end with the store, or when it cannot be opened', async () => {
  const ended: string[] = [];
  const sdk = (region: () => Promise<string>) => ({ config: { region }, destroy: () => void ended.push('sdk') });
  const store = { close: async () => void ended.push('store') };
  const opened = await openWith(
    sdk(async () => 'eu-central-1'),
    async () => store,
  );
  expect(ended).toEqual([]);
  await opened.close();
  expect(ended.splice(0)).toEqual(['store', 'sdk']);
  const failing = openWith(
    sdk(async () => 'eu-central-1'),
    () => Promise.reject(new Error('no table')),
  );
  await expect(failing).rejects.toThrow('no table');
  const nowhere = openWith(
    sdk(() => Promise.reject(new Error('Region is missing'))),
    async () => store,
  );
  await expect(nowhere).rejects.toMatchObject({
    code: 'misconfigured',
    message: expect.stringMatching(/^AWS_REGION: /),
  });
  expect(ended).toEqual(['sdk', 'sdk']);
});

const KEY = { TableName: 'tab', Key: { a: { S: 'a' } } };

const PUT = new PutItemCommand({ TableName: 'tab', Item: { a: { S: 'a' } } });

/** A server that answers reads when it is told to, and a client with one connection to it. */
async function withOneConnection(
  run: (client: DynamoDBClient, asked: readonly string[], answerReads: () => void) => Promise<void>,
): Promise<void> {
  const asked: string[] = [];
  const held: (() => void)[] = [];
  const server = createServer((request, response) => {
    const operation = String(request.headers['x-amz-target']).split('.').at(-1) ?? '';
    asked.push(operation);
    const answer = () => response.writeHead(200, { 'content-type': 'application/x-amz-json-1.0' }).end('{}');
    if (operation === 'GetItem') held.push(answer);
    else answer();
    request.resume();
  });
  await new Promise<void>((done) => server.listen(0, '127.0.0.1', done));
  const endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const credentials = { accessKeyId: 'spec', secretAccessKey: 'spec' };
  const client = new DynamoDBClient(clientSettings({ endpoint, region: 'us-east-1', credentials }, 1));
  try {
    await run(client, asked, () => held.splice(0).forEach((answer) => answer()));
  } finally {
    client.destroy();
    server.closeAllConnections();
    server.close();
  }
}

const isAsked = async (asked: readonly string[], n: number) => {
  await until(() => asked.length >= n);
};

test('OPS-4: a call is sent when there is a connection for it, in its turn', async () => {
  await withOneConnection(async (client, asked, answerReads) => {
    const told: string[] = [];
    const sending = (name: string): SendingOptions => ({
      sending: (isSent: boolean) => void told.push(`${name} ${isSent}`),
    });
    const read = client.send(new GetItemCommand(KEY), sending('read'));
    await isAsked(asked, 1);
    const write = client.send(PUT, sending('write'));
    const both = Promise.allSettled([read, write]);
    await until(() => told.length >= 3);
    expect([told, asked]).toEqual([['read false', 'read true', 'write false'], ['GetItem']]);
    answerReads();
    expect((await both).map(({ status }) => status)).toEqual(['fulfilled', 'fulfilled']);
    expect([told.at(-1), asked]).toEqual(['write true', ['GetItem', 'PutItem']]);
  });
});

test('OPS-6: a write that is given up while it waits for a connection is certainly not done', async () => {
  await withOneConnection(async (client, asked, answerReads) => {
    const read = client.send(new GetItemCommand(KEY));
    await isAsked(asked, 1);
    const unwanted = new AbortController();
    const write = client.send(PUT, { abortSignal: unwanted.signal }).then(
      () => null,
      (thrown: unknown) => mapWriteError(thrown, 'tab'),
    );
    for (let turns = 0; turns < 20; turns++) await new Promise((done) => setImmediate(done));
    unwanted.abort();
    expect(await write).toMatchObject({
      code: 'unavailable',
      outcome: 'not-done',
      message: expect.stringMatching(/^the DynamoDB table "tab" was not called: all connections are in use/),
    });
    answerReads();
    await read;
    expect(asked).toEqual(['GetItem']);
  });
});

describe('a store', () => {
  const around = new Surroundings();
  afterEach(() => around.close());

  it('OPS-4: gives up on a source of credentials that hangs, asks it anew, and takes the proxy', async () => {
    const { hangs } = await around.hangingAgent();
    const asked = await around.proxy();
    const endpoint = await around.serve(createServer((_, response) => response.end('{}')));
    const time = new ManualTime();
    const options = { endpoint, region: 'us-east-1', sleeper: time, random: new SeededRandom(1), callsMax: 1 };
    const store = await connect(DynamoDBClient, options, async (client: DynamoClient) => ({
      client,
      async close() {},
    }));
    const write = store.client.send(PUT).catch((thrown: unknown) => mapWriteError(thrown, 'tab'));
    await hangs;
    time.advance(10_000);
    expect(await write).toMatchObject({
      code: 'unavailable',
      outcome: 'not-done',
      message: expect.stringContaining('the AWS credential provider did not respond within 10 s'),
    });
    await expect(store.client.send(PUT)).rejects.toMatchObject({ $metadata: { httpStatusCode: 403 } });
    expect([...asked]).toEqual([new URL(endpoint).host]);
    await store.close();
  });
});
