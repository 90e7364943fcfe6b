import path from 'node:path';
import { until } from '@tidemark/kernel/testing';
import { postgresAndDynamodbTests, serverTests } from '@tidemark/tools-services/testing';
import pg from 'pg';
import { ask } from '../testing/http.ts';
import { newDatabase } from '../testing/lifetime-places.ts';
import { operatorCommand } from '../testing/operator-command.ts';
import { dynamodbEnv } from '../testing/relay-dynamodb.ts';
import { buildServices } from '../testing/service-process.ts';
import { deliverThroughMishaps } from './mishaps.ts';
import { WebhookSite } from './webhook-site.ts';

beforeAll(buildServices);

const TAKEOVER = 'a second relay takes over from a killed one, and the receiver gets each op once and in order';
const DRILL = 'a drill with all settings of production calls no receiver and says so, until it is resumed';

const takeOver = (store: NodeJS.ProcessEnv) =>
  WebhookSite.with(store, async (site) => {
    const first = await site.start();
    await until(async () => (await site.row(first)).includes('relay-'));
    const second = await site.start();
    await deliverThroughMishaps(site, first, async () => second);
  });

// Side by side, because each waits for the end of a lease.
postgresAndDynamodbTests()(
  `CON-3, CON-5: on Postgres and on DynamoDB ${TAKEOVER}`,
  async (postgres, dynamodb) => {
    const stores = [
      { TIDEMARK_STORE: 'postgres', DATABASE_URL: await newDatabase(postgres) },
      await dynamodbEnv(dynamodb),
    ];
    await Promise.all(stores.map(takeOver));
  },
  150_000,
);

/** `copy` returns the settings in which the copy differs. */
const drill = (store: NodeJS.ProcessEnv, copy: (site: WebhookSite) => Promise<NodeJS.ProcessEnv>) =>
  WebhookSite.with(store, async (site) => {
    const original = await site.start();
    await site.push(original, 5);
    await site.expectAllOnce(original);
    await original.service.stop();
    const relay = await site.start(await copy(site));
    await site.push(relay, 5);
    const cure = 'tidemark log resume-webhooks';
    await until(async () => (await site.row(relay)).includes(cure));
    await relay.service.logs(({ message }) => String(message).includes(cure));
    expect(await ask(`${relay.url}/readyz`)).toMatchObject({ warnings: [expect.stringContaining(cure)] });
    expect(await (await fetch(`${relay.url}/metrics`)).text()).toMatch(/^tidemark_webhooks_held\S* 1$/m);
    expect([site.receiver.effects.length, site.receiver.counts.repeats]).toEqual([5, 0]);
    const resumed = await operatorCommand('tidemark')('log', 'resume-webhooks', '--relay', relay.url);
    expect(resumed).toMatchObject({ code: 0, stdout: 'webhooks continue within 10 seconds\n' });
    await site.expectAllOnce(relay);
  });

test(`CON-8: on SQLite ${DRILL}`, async () => {
  await drill({}, async ({ folder, env }) => {
    const [backup, TIDEMARK_DATA] = [path.join(folder, 'backup'), path.join(folder, 'drill')];
    expect(await operatorCommand('tidemark', env)('backup', backup)).toMatchObject({ code: 0 });
    const { stderr } = await operatorCommand('tidemark', { ...env, TIDEMARK_DATA })('restore', backup);
    expect(stderr).toContain('tidemark log resume-webhooks');
    return { TIDEMARK_DATA };
  });
});

serverTests('postgres')(`CON-8: on Postgres ${DRILL}`, async ({ endpoint }) => {
  const [original, copy] = [await newDatabase(endpoint), await newDatabase(endpoint)];
  await drill({ TIDEMARK_STORE: 'postgres', DATABASE_URL: original }, async () => {
    const [from, to] = [original, copy].map((url) => new URL(url).pathname.slice(1));
    const client = new pg.Client({ connectionString: endpoint });
    await client.connect();
    await client.query(`DROP DATABASE ${to}`);
    await client.query(`CREATE DATABASE ${to} TEMPLATE ${from}`).finally(() => client.end());
    return { DATABASE_URL: copy };
  });
});
