import { REPLACE_MARKER } from '@tidemark/kernel/texts';
import type { Survey } from '../health/survey.ts';
import type { Api } from '../kit/api.ts';
import { checkOwners } from './owners.ts';

const OPEN = { stream: '0.calls', name: 'billing', kind: 'consumer', owner: null, partitions: 2 };
const ROWS = [
  OPEN,
  { ...OPEN, stream: '0.calls~1of2' },
  { ...OPEN, name: 'owned', owner: 'crm' },
  { ...OPEN, name: 'hook', kind: 'webhook' },
  { ...OPEN, name: REPLACE_MARKER },
] as unknown as Survey['consumers'];

const relayWith = (name: string | null) => ({ request: async () => ({ name }) }) as unknown as Api;

test('a consumer without an owner is named once, and only if the relay has authentication', async () => {
  const cure = expect.stringContaining('tidemark consumers create 0.calls billing --from 0 --owner CALLER');
  expect(await checkOwners(relayWith('admin'), ROWS)).toMatchObject([{ level: 'warning', cure }]);
  expect(await checkOwners(relayWith(null), ROWS)).toEqual([]);
});
