import { randomUUID } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { DynamoDBClient } from '@aws-sdk/client-dynamodb';
import { type FaultProxy, rightFor, rightsIn, startFaultProxy } from '@tidemark/tools-services';
import { serverTests } from '@tidemark/tools-services/testing';
import { createStack } from './aws-templates.ts';
import type { ServiceName } from '../testing/launcher.ts';
import { jsonOf, pushOf } from '../testing/monitored-services.ts';
import { POLICIES } from '../testing/roles.ts';
import { ServiceProcess, buildServices } from '../testing/service-process.ts';

const dynamodbTest = serverTests('dynamodb');
/** `log move` needs this. */
const FOR_COMMANDS = ['relay: dedupe Scan'];

const opened: { close(): Promise<unknown> }[] = [];
const folder = mkdtempSync(path.join(tmpdir(), 'tidemark-aws-'));
beforeAll(buildServices);
afterAll(async () => {
  for (const one of opened.reverse()) await one.close();
  rmSync(folder, { recursive: true });
});

/** A DynamoDB that notes what a service asked for. */
async function watched(endpoint: string): Promise<{ proxy: FaultProxy; asked: Set<string> }> {
  const asked = new Set<string>();
  const proxy = await startFaultProxy(endpoint);
  proxy.add((call, forward) => {
    for (const action of call.actions) asked.add(rightFor(action));
    return forward(call);
  });
  opened.push(proxy);
  return { proxy, asked };
}

dynamodbTest(
  'on the tables of the template, each service asks for what its policy grants, and for nothing else',
  async ({ endpoint }) => {
    const prefix = randomUUID();
    const client = new DynamoDBClient({
      endpoint,
      region: 'us-east-1',
      credentials: { accessKeyId: 'e2e', secretAccessKey: 'e2e' },
    });
    await createStack(client, prefix);
    client.destroy();
    const asked = new Map<ServiceName, Set<string>>();
    const start = async (name: ServiceName, env: Record<string, string>): Promise<string> => {
      const access = await watched(endpoint);
      asked.set(name, access.asked);
      const service = new ServiceProcess(name, {
        TIDEMARK_DATA: folder,
        DYNAMODB_ENDPOINT: access.proxy.endpoint,
        ...env,
      });
      opened.push({ close: () => service.destroy() });
      return (await service.listening()).url;
    };
    const relay = await start('relay', {
      RELAY_ADDR: '127.0.0.1:0',
      RELAY_STORE: 'dynamodb',
      TIDEMARK_ARCHIVE: `file://${folder}/archive`,
      RELAY_DYNAMODB_TABLE: `${prefix}_ops`,
      RELAY_DYNAMODB_REGISTRY_TABLE: `${prefix}_registry`,
    });
    const ingest = await start('ingest', {
      INGEST_ADDR: '127.0.0.1:0',
      INGEST_DEDUPE: 'dynamodb',
      INGEST_DEDUPE_TABLE: `${prefix}_dedupe`,
    });
    const fold = await start('fold-worker', {
      FOLD_ADDR: '127.0.0.1:0',
      FOLD_OP_STORE: 'dynamodb',
      FOLD_VIEWS: 'dynamodb',
      FOLD_OPS_TABLE: `${prefix}_ops`,
      FOLD_LEASES_TABLE: `${prefix}_leases`,
      FOLD_VIEWS_TABLE: `${prefix}_views`,
    });
    await useEverything(relay, ingest, fold);
    for (const [name, rights] of asked) {
      const granted = [...rightsIn(...POLICIES[name]!)].filter((right) => !FOR_COMMANDS.includes(`${name}: ${right}`));
      expect([name, [...rights].sort()]).toEqual([name, granted.sort()]);
    }
  },
  120_000,
);

/** Every route that reads or writes a table. */
async function useEverything(relay: string, ingest: string, fold: string): Promise<void> {
  const machine = { machine_id: 'm', name: 'm', interval_secs: 60 };
  const event = JSON.stringify({ event_id: 'e' });
  const ops = ['a', 'b', 'c'].flatMap((id) => JSON.parse(pushOf(id).body as string).ops);
  // The third time, their claims are read in a batch.
  const repeated = [200, `${relay}/streams/repeated/ops`, jsonOf(JSON.stringify({ ops }))] as const;
  const consumer = `${relay}/v1/streams/s/consumers/c`;
  const view = `${fold}/v1/streams/s`;
  const requests: readonly (readonly [status: number, url: string, request?: RequestInit])[] = [
    ...[repeated, repeated, repeated],
    [200, `${relay}/streams/s/ops`, pushOf('a')],
    [200, `${relay}/streams/s/ops`, pushOf('a')],
    [200, `${relay}/streams/s/ops`, pushOf('bad', { value: null })],
    [200, `${relay}/streams/s/ops?since=0`],
    [200, `${relay}/streams/s/register`, jsonOf('{"prefix":"p","replica_uuid":"1"}')],
    [200, `${relay}/streams/s/register`, jsonOf('{"prefix":"p","replica_uuid":"2"}')],
    [204, `${relay}/streams/s/machines`, jsonOf(JSON.stringify(machine))],
    [200, `${relay}/streams/s/machines`],
    [200, `${relay}/v1/streams/s`],
    [200, `${relay}/v1/streams`],
    [201, consumer, { ...jsonOf('{"from":0}'), method: 'PUT' }],
    [200, `${consumer}/claim`, jsonOf('{"worker":"w"}')],
    [200, `${consumer}/move`, jsonOf('{"cursor":1}')],
    [200, `${relay}/v1/consumers`],
    [204, consumer, { method: 'DELETE' }],
    [200, `${ingest}/v1/ingest?table=events`, jsonOf(event)],
    [200, `${ingest}/v1/ingest?table=events`, jsonOf(event)],
    [200, `${view}/watermark?min_seq=2&wait=50`],
    [200, `${view}/documents/events`],
    [200, `${view}/documents/events/a`],
    [200, `${view}/parked`],
    [200, `${view}/parked/2/retry`, { method: 'POST' }],
    [204, `${view}/parked/2`, { method: 'DELETE' }],
    [200, `${fold}/v1/fold/streams`],
    [200, `${fold}/v1/fold/holes`],
    [202, `${view}/rebuild`, { method: 'POST' }],
    [200, `${relay}/v1/streams/s`, { method: 'DELETE' }],
    [200, `${relay}/streams/s/ops`, pushOf('b')],
    [200, `${view}/watermark?min_seq=3&wait=50`],
  ];
  for (const [status, url, request] of requests) {
    const answer = await fetch(url, request);
    const text = await answer.text();
    expect([request?.method, url, answer.status, text]).toEqual([request?.method, url, status, text]);
  }
}
