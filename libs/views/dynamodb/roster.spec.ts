import { ManualTime, SeededRandom } from '@tidemark/kernel/testing';
import { NOT_BUSY } from '../port.ts';
import { type DynamoClient, dynamoViews } from './index.ts';

test('OPS-6: renewals of the roster do not keep a throttled write waiting for ever', async () => {
  const send = async ({ input }: { input: object }) => {
    if (!JSON.stringify(input).includes('throttled stream')) return {};
    throw Object.assign(new Error('throttled'), { name: 'ThrottlingException' });
  };
  let renewals = 0;
  const sleep = async (): Promise<void> => {
    if (++renewals > 1000) throw new Error('the write is still waiting');
    await roster.renew({ worker: 'a', team: 'ours', busy: NOT_BUSY }, 15_000);
  };
  const waits = { sleeper: { sleep }, random: new SeededRandom(1) };
  const views = dynamoViews({ client: { send } as DynamoClient, table: 'views', waits, clock: new ManualTime() });
  const roster = (await views.openRoster!())!;
  await expect(views.unpark('throttled stream', 1, 1n)).rejects.toThrow('is throttled');
});
