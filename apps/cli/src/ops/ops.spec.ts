import { anOp } from '@tidemark/op-store/testing';
import { json, listenPlainly } from '@tidemark/service-kit/plain';
import { encodePage } from '@tidemark/wire';
import { printedBy } from '../testing/printed.ts';

test.each([
  [429, '7'],
  [503, '?'],
])('if the search for a seq after a gap gets a %d, tail shows %s', async (status, seq) => {
  const page = encodePage([anOp()], 7n).toString();
  let pulls = 0;
  const server = await listenPlainly({ host: '127.0.0.1', port: 0 }, async ({ url }) => {
    if (!url?.includes('/ops')) return json('{"head":7}');
    return ++pulls === 2 ? { status, headers: { 'retry-after': '0' }, body: 'busy' } : json(page);
  });
  const args = ['tail', 'notes', '--since', '0', '--limit', '1', '--columns', '--relay', server.url];
  const { code, stdout } = await printedBy(args).finally(() => server.close());
  expect([code, stdout.split(' ')[0]]).toEqual([0, seq]);
});
