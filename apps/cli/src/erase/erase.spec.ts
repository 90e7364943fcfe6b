import { json, listenPlainly } from '@tidemark/service-kit/plain';
import { printedBy } from '../testing/printed.ts';

test.each([
  [2, ['0.t', '0.t_rejected']],
  [0, ['0.t']],
])('ERA-1: with rejects erased through seq %d, --documents-only erases the views of %j', async (floor, streams) => {
  const deleted: string[] = [];
  const empty = { pending: 0, oldest_ms: 0, machines: [], dead_letters: [], kinds: [], ops: [], next: null };
  const server = await listenPlainly(
    { host: '127.0.0.1', port: 0 },
    async ({ method, url = '' }) => {
      if (method === 'DELETE') deleted.push(url);
      const ends = { head: 2, floor: url.includes('_rejected') ? floor : 2 };
      return json(JSON.stringify({ ...empty, ...ends, rows: 0, done: true }));
    },
    1024,
  );
  const printed = await printedBy(['erase', '0.t', '--documents-only', '--relay', server.url, '--fold', server.url]);
  await server.close();
  expect(printed).toMatchObject({ code: 0, stderr: '' });
  expect(deleted).toEqual(streams.map((stream) => `/v1/streams/${stream}?through=last`));
});
