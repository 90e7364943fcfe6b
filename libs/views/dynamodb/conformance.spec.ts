import { ManualTime } from '@tidemark/kernel/testing';
import { serverTests } from '@tidemark/tools-services/testing';
import { NOT_BUSY } from '../port.ts';
import { listsLivingWorkers, viewsConformance } from '../testing/index.ts';
import { dynamoViews } from './index.ts';
import { REGISTRY, workerKey } from './views-table.ts';
import { specTable } from '../testing/dynamodb/table.ts';

const dynamodbTest = serverTests('dynamodb');

describe('views in DynamoDB', () => {
  for (const { title, run } of viewsConformance) {
    dynamodbTest(title, async ({ endpoint }) => {
      const { client, table } = await specTable(endpoint);
      await run({ open: async () => dynamoViews({ client, table }), emptyStream: 'refused' });
    });
  }

  dynamodbTest('FLD-12: the roster lists the other living workers, each with its team', async ({ endpoint }) => {
    const { client, table, item } = await specTable(endpoint);
    const open = () => dynamoViews({ client, table, clock: new ManualTime() });
    await listsLivingWorkers(open(), open(), NOT_BUSY);
    expect(await item(REGISTRY, workerKey('alive'))).toBeDefined();
    expect(await item(REGISTRY, workerKey('long dead'))).toBeUndefined();
  });

  dynamodbTest('FLD-12: a worker is listed for exactly its time, also behind a full page', async ({ endpoint }) => {
    const clock = new ManualTime();
    const roster = (await dynamoViews({ ...(await specTable(endpoint)), clock }).openRoster!())!;
    const renew = (worker: string, team = 'ours') => roster.renew({ worker, team, busy: NOT_BUSY }, 15_000);
    for (const worker of ['a', 'b', 'c', 'd', 'e']) await renew(worker, 'x'.repeat(300_000));
    clock.advance(14_999);
    expect((await renew('me')).map(({ worker }) => worker)).toEqual(['a', 'b', 'c', 'd', 'e']);
    clock.advance(1);
    expect(await renew('me')).toEqual([]);
  });
});
