// moto gets one request at a time, because it does not isolate transactions. It ignores the template's time to live and
// point-in-time recovery.
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { ListTablesCommand } from '@aws-sdk/client-dynamodb';
import { Semaphore } from '@tidemark/kernel';
import { motoTests, startFaultProxy } from '@tidemark/tools-services/testing';
import { dynamodbPlace } from '../testing/lifetime-dynamodb.ts';
import { closedAfterTest } from '../testing/lifetime-places.ts';
import { buildServices } from '../testing/service-process.ts';
import { templateFolder } from './aws-templates.ts';
import { TITLE, wholeProduct } from './whole-product.ts';

const MS_MAX = 600_000;
const motoTest = motoTests();
beforeAll(buildServices, MS_MAX);

/** moto reads the service from the signature, and does not verify it. */
const SIGNATURE =
  'AWS4-HMAC-SHA256 Credential=e2e/20260101/us-east-1/cloudformation/aws4_request, SignedHeaders=host, Signature=0';

async function cloudFormation(endpoint: string, parameters: Record<string, string>): Promise<void> {
  const body = new URLSearchParams({ Version: '2010-05-15', ...parameters });
  const response = await fetch(endpoint, { method: 'POST', headers: { authorization: SIGNATURE }, body });
  const text = await response.text();
  if (!response.ok) throw new Error(`${parameters.Action}: ${response.status} ${text}`);
}

const createStack = (endpoint: string, prefix: string): Promise<void> =>
  cloudFormation(endpoint, {
    Action: 'CreateStack',
    StackName: prefix,
    TemplateBody: readFileSync(path.join(templateFolder, 'cloudformation.json'), 'utf8'),
    'Capabilities.member.1': 'CAPABILITY_IAM',
    'Parameters.member.1.ParameterKey': 'Prefix',
    'Parameters.member.1.ParameterValue': prefix,
  });

motoTest(
  'the log and the views outlive their stack',
  async ({ endpoint }) => {
    await createStack(endpoint, 'deleted');
    await cloudFormation(endpoint, { Action: 'DeleteStack', StackName: 'deleted' });
    const { client } = await dynamodbPlace(endpoint);
    const { TableNames = [] } = await client.send(new ListTablesCommand());
    const left = TableNames.filter((name) => name.startsWith('deleted_'));
    expect(left.sort()).toEqual(['deleted_ops', 'deleted_registry', 'deleted_views']);
  },
  MS_MAX,
);

motoTest(
  TITLE,
  async ({ endpoint }) => {
    const proxy = closedAfterTest(await startFaultProxy(endpoint));
    // moto does not isolate concurrent transactions.
    const oneAtATime = new Semaphore(1);
    proxy.add((call, forward) => oneAtATime.run(() => forward(call)));
    await wholeProduct(proxy.endpoint, (prefix) => createStack(endpoint, prefix));
  },
  MS_MAX,
);
