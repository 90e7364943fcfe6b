import { rmSync } from 'node:fs';
import { brokerConformance } from '../testing/index.ts';
import { publish, SpecQueue } from '../testing/embedded/queue.ts';

let queue: SpecQueue;
beforeEach(async () => (queue = await SpecQueue.make()));
afterEach(() => queue.end());

describe('EmbeddedBroker', () => {
  test.each(brokerConformance)('$title', ({ run }) => run(queue));

  test('acknowledges nothing, and is not ready, once its file is deleted', async () => {
    const { broker } = await queue.start();
    rmSync(queue.file);
    const detail = expect.stringMatching(/^queue.sqlite was deleted/);
    expect(await publish(broker, 'a')).toEqual({ kind: 'unavailable', detail });
    await expect(broker.ping()).rejects.toMatchObject({ code: 'unavailable', summary: detail });
  });
});
