import { json, listenPlainly } from '@tidemark/service-kit/plain';
import { printedBy } from '../testing/printed.ts';

async function run(line: string, ends: Record<string, object>) {
  const server = await listenPlainly({ host: '127.0.0.1', port: 0 }, async ({ url = '' }) => {
    const stream = /streams\/(.*)\/head/.exec(url)?.[1];
    return json(JSON.stringify(stream === undefined ? { ops: [], next: 0 } : (ends[stream] ?? { head: 0 })));
  });
  return printedBy([...line.split(' '), '--relay', server.url]).finally(() => server.close());
}

test.each([
  ['pull jobs --json', { head: 3 }],
  ['pull jobs --json', { head: 0, partitions: 2 }],
  ['consumers create jobs mailer --from 0', { head: 3 }],
])('%s names the stream of the table, which has %j', async (line, ends) => {
  const stderr = expect.stringContaining('jobs is a table: give its stream, 0.jobs');
  expect(await run(line, { '0.jobs': ends })).toEqual({ code: 2, stdout: '', stderr });
});

test.each([{}, { jobs: { head: 1 }, '0.jobs': { head: 3 } }])('a stream is read if the heads are %j', async (ends) => {
  expect(await run('pull jobs --json', ends)).toMatchObject({ code: 0 });
});
