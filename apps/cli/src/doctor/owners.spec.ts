import { REPLACE_MARKER, RESTATED_MARKER } from '@tidemark/kernel/texts';
import type { Survey } from '../health/survey.ts';
import type { Api } from '../kit/api.ts';
import { checkOwners } from './owners.ts';

const OPEN = { stream: '0.calls', name: 'billing', kind: 'consumer', owner: null, partitions: 2 };
const ROWS = [
  OPEN,
  { ...OPEN, stream: '0.calls~1of2' },
  { ...OPEN, name: 'owned', owner: 'crm' },
  { ...OPEN, name: 'hook', kind: 'webhook' },
] as unknown as Survey['consumers'];

const relayWith = (name: string | null) => ({ request: async () => ({ name }) }) as unknown as Api;

test('a consumer without an owner is named once, and only if the relay has authentication', async () => {
  const cure = expect.stringContaining('tidemark consumers create 0.calls billing --from 0 --owner CALLER');
  expect(await checkOwners(relayWith('admin'), ROWS)).toMatchObject([{ level: 'warning', cure }]);
  expect(await checkOwners(relayWith(null), ROWS)).toEqual([]);
});

test.each([REPLACE_MARKER, RESTATED_MARKER])('the marker %s of an import needs no owner', async (name) => {
  const rows = [{ ...OPEN, name }] as unknown as Survey['consumers'];
  expect(await checkOwners(relayWith('admin'), rows)).toEqual([]);
});
