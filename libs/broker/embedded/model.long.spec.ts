import { compareWithModel } from '../testing/embedded/model.ts';
import { SpecQueue } from '../testing/embedded/queue.ts';

let queue: SpecQueue;
beforeEach(async () => (queue = await SpecQueue.make()));
afterEach(() => queue.end());

const seeds = Array.from({ length: 300 }, (_, at) => 1000 + at);
test.each(seeds)('BRK-1: the file gives the same answers as the model, seed %i', (seed) =>
  compareWithModel(queue, seed),
);
