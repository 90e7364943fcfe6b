import { brokerConformance } from '../testing/index.ts';
import { SpecQueue } from '../testing/embedded/queue.ts';

let queue: SpecQueue;
beforeEach(async () => (queue = await SpecQueue.make()));
afterEach(() => queue.end());

describe('EmbeddedBroker', () => {
  test.each(brokerConformance)('$title', ({ run }) => run(queue));
});
