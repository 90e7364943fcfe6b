import { until } from '@tidemark/kernel/testing';
import { someOps } from '@tidemark/op-store/testing';
import { serverTests, throttle } from '@tidemark/tools-services/testing';
import { encodePush } from '@tidemark/wire';
import { ask } from '../testing/http.ts';
import { buildServices } from '../testing/service-process.ts';
import { bulkWrites, expectBulkWorkToFinish, STREAM, ThrottledSite } from './throttled-site.ts';

const dynamodbTest = serverTests('dynamodb');
const ON_DYNAMODB = { RELAY_STORE: 'dynamodb', FOLD_OP_STORE: 'dynamodb', FOLD_VIEWS: 'dynamodb' };

beforeAll(buildServices, 120_000);

for (const load of [
  { events: 1000, eventBytes: 300 },
  { events: 150, eventBytes: 30_000 },
])
  dynamodbTest(
    `at 1,000 write units a second, all bulk work on events of ${load.eventBytes} bytes finishes in one run`,
    async ({ endpoint }) => {
      const lines = await expectBulkWorkToFinish(endpoint, load);
      process.stderr.write(`events of ${load.eventBytes} bytes:\n${lines.join('\n')}\n`);
    },
    900_000,
  );

dynamodbTest(
  'a throttled push ends at its deadline, with nothing stored',
  async ({ endpoint }) => {
    const site = await ThrottledSite.open(endpoint);
    Object.assign(site.env, ON_DYNAMODB, { RELAY_PUSH_DEADLINE_SECS: '1' });
    await site.start('relay');
    site.proxy.add(throttle(bulkWrites));
    const route = `${site.url('relay')}/streams/${STREAM}/ops`;
    await expect(ask(route, encodePush(someOps(3)))).rejects.toThrow(/: 503 .*within 1 s/);
    expect(await ask(route)).toEqual({ ops: [], next: 0 });
  },
  120_000,
);

dynamodbTest(
  'a stalled fold or rebuild shows in status, doctor and the metric of the alert, until it continues',
  async ({ endpoint }) => {
    const site = await ThrottledSite.open(endpoint);
    Object.assign(site.env, ON_DYNAMODB);
    await site.start('relay', 'ingest', 'fold-worker');
    const fold = site.url('fold-worker');
    const isStuck = async () => (await ask<{ stuck: unknown[] }>(`${fold}/v1/fold`)).stuck.length > 0;
    const oldestSecs = async () =>
      Number(/^tidemark_fold_oldest_seconds\S* (.*)/m.exec(await (await fetch(`${fold}/metrics`)).text())![1]);
    const postEvents = () => site.post({ events: 3, eventBytes: 300 });
    const rebuild = () => ask(`${fold}/v1/streams/${STREAM}/rebuild`, '{}');
    for (const begin of [postEvents, rebuild]) {
      site.proxy.add(
        throttle((call) => bulkWrites(call) && String(call.actions[0]?.item?.['sk']?.['S']).startsWith('0')),
      );
      await begin();
      await until(isStuck, 100);
      for (const command of ['status', 'doctor'])
        expect((await site.tidemark(command)).stdout).toMatch(/0\.usage is stuck.* is throttled/);
      expect(await oldestSecs()).toBeGreaterThan(0);
      site.proxy.clear();
      await until(async () => !(await isStuck()) && (await oldestSecs()) === 0, 100);
      await site.untilCounted(3);
    }
  },
  240_000,
);

dynamodbTest(
  'a throttled move, cut, restore, catch-up, rebuild and erasure each finish in one run, for at most 1.2 times the units',
  async ({ endpoint }) => void (await expectBulkWorkToFinish(endpoint, { events: 12, eventBytes: 30_000 })),
  240_000,
);
