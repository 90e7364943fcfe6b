import { readdirSync } from 'node:fs';
import { someOps } from '@tidemark/op-store/testing';
import { deny, roleKey, startFaultProxy } from '@tidemark/tools-services';
import { serverTests } from '@tidemark/tools-services/testing';
import { dynamodbFoldEnv } from '../testing/fold-tables.ts';
import { ask, pullAll, push } from '../testing/http.ts';
import { start } from '../testing/lifetime-drill.ts';
import { closedAfterTest, newFolder } from '../testing/lifetime-places.ts';
import { dynamodbEnv } from '../testing/relay-dynamodb.ts';
import { buildServices } from '../testing/service-process.ts';
import { AwsSite, USAGE } from './aws-site.ts';

const MS_MAX = 180_000;
const RELAY = { RELAY_ADDR: '127.0.0.1:0', RELAY_INTAKE: 'off' };
const dynamodbTest = serverTests('dynamodb');
beforeAll(buildServices, MS_MAX);

dynamodbTest(
  "ERA-2: without the operator's policy, commands name the denied action, and the stream stays whole",
  async ({ endpoint }) => {
    const proxy = closedAfterTest(await startFaultProxy(endpoint));
    const site = await AwsSite.create(await dynamodbFoldEnv(proxy.endpoint));
    await site.start({ AWS_ACCESS_KEY_ID: roleKey(['Relay']) });
    await site.post(1, 2);
    await site.untilTotal(1, 2);
    for (const [words, action] of Object.entries({
      status: 'Scan',
      doctor: 'Scan',
      'erase usage --yes': 'DeleteItem',
    })) {
      const { code, stdout, stderr } = await site.tidemark(words);
      expect(stdout + stderr).toContain(`denied dynamodb:${action}`);
      expect(code).toBe(1);
    }
    expect(await ask(`${site.urls.relay}/v1/streams/${USAGE}/head`)).toMatchObject({ head: 2, floor: 0 });
    expect(await site.post(1, 2)).toMatchObject({ duplicates: 2 });
    await site.succeeds(`fold rebuild ${USAGE}`);
    await site.stop();
    expect(proxy.denied()).toEqual(['role-Relay: ops Scan', 'role-Relay: ops DeleteItem']);
  },
  MS_MAX,
);

dynamodbTest(
  'ERA-2: if a running relay loses the permission to delete, an erasure leaves no trace in log or archive',
  async ({ endpoint }) => {
    const proxy = closedAfterTest(await startFaultProxy(endpoint));
    const [env, archive] = [await dynamodbEnv(proxy.endpoint), newFolder()];
    const { url } = await start('relay', { ...env, ...RELAY, TIDEMARK_ARCHIVE: `file://${archive}` });
    await push(url, 's', someOps(3, 'a'));
    const erase = () => fetch(`${url}/v1/streams/s`, { method: 'DELETE' });
    const files = () => readdirSync(archive, { recursive: true }).join();
    for (const table of [env.RELAY_DYNAMODB_TABLE, env.RELAY_DYNAMODB_REGISTRY_TABLE]) {
      const grant = proxy.add(deny('DeleteItem', table));
      const response = await erase();
      expect([response.status, response.headers.get('Tidemark-Outcome'), await response.json()]).toEqual([
        500,
        'not-done',
        { error: 'the service is denied dynamodb:DeleteItem: grant it to its role; its log names the resource' },
      ]);
      expect(await ask(`${url}/v1/streams/s/head`)).toMatchObject({ floor: 0 });
      expect((await pullAll(url, 's')).ops).toHaveLength(3);
      expect(files()).not.toContain('erased.json');
      grant();
    }
    expect(await (await erase()).json()).toMatchObject({ erased: 3 });
    expect(files()).toContain('erased.json');
  },
  MS_MAX,
);

dynamodbTest(
  "a service with another service's policy does not start, and a denial that nobody expects fails the test",
  async ({ endpoint }) => {
    const proxy = await startFaultProxy(endpoint);
    const env = { ...(await dynamodbEnv(proxy.endpoint)), ...RELAY, AWS_ACCESS_KEY_ID: roleKey(['FoldWorker']) };
    await expect(start('relay', env)).rejects.toThrow('dynamodb:PutItem is not allowed');
    await expect(proxy.close()).rejects.toThrow('role-FoldWorker: ops PutItem');
  },
  MS_MAX,
);
