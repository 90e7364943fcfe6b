import { endCheckpoint, queuePositionOf } from './port.ts';

test('QRY-8: a queue that has no leader at the moment does not count as missing', async () => {
  const led = { identity: 'a', losses: 0, checkpoints: [endCheckpoint(5n)] };
  const broker = { continuityOf: async () => new Map([['led', led]]), queues: async () => ['led', 'electing'] };
  const positions = await Promise.all(['led', 'electing', 'missing'].map((name) => queuePositionOf(broker, name)));
  expect(positions).toEqual([{ identity: 'a', end: 5n }, undefined, null]);
});
