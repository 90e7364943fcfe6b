import { Api } from '../kit/api.ts';
import { effectsOnReceivers } from './receivers.ts';

const consumers = [
  { stream: '0.t', kind: 'webhook', name: 'crm', lag: 5, parked: [{}, {}] },
  { stream: '0.t_rejected', kind: 'consumer', name: 'audit', lag: 0, parked: [] },
  { stream: 'unread', kind: 'consumer', name: 'unfinished-replace', lag: 9, parked: [] },
  { stream: 'other', kind: 'consumer', name: 'billing', lag: 9, parked: [] },
];
const FORGET = expect.stringContaining('delete the op ids');

function effects(status: number, ...streams: string[]): Promise<string[]> {
  const relay = new Api('relay', 'http://service');
  relay.send = async () => ({ status, headers: new Headers(), text: JSON.stringify({ consumers, next: null }) });
  return effectsOnReceivers(relay, streams);
}

test('an erasure names the receivers of its streams, with what they will miss', async () => {
  expect(await effects(200, '0.t', '0.t_rejected')).toEqual([
    'the webhook crm of 0.t will never get 5 waiting ops and 2 parked batches',
    'the consumer audit of 0.t_rejected has no ops waiting',
    FORGET,
  ]);
  expect(await effects(200, 'unread')).toEqual([]);
});

test('a list that cannot be read is not taken for an empty one', async () => {
  expect(await effects(403, '0.t')).toEqual([expect.stringContaining('needs the permission observe'), FORGET]);
  await expect(effects(503, '0.t')).rejects.toThrow('503');
});
