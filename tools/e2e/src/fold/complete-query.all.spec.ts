import { execFile } from 'node:child_process';
import { hash } from 'node:crypto';
import path from 'node:path';
import { announceIdReset } from '@tidemark/broker';
import { connectEmbeddedBroker } from '@tidemark/broker/embedded';
import { systemClock, systemRandom, systemSleeper } from '@tidemark/service-kit';
import { programTests } from '@tidemark/tools-services/testing';
import { Deployment } from '../testing/deployment.ts';
import { ask } from '../testing/http.ts';
import type { Said } from '../testing/operator-command.ts';
import { root } from '../testing/root.ts';
import { buildServices } from '../testing/service-process.ts';

const MS_MAX = 120_000;
const GRANTS = {
  admin: { actions: ['read', 'write', 'admin'], streams: '*' },
  billing: { actions: ['read', 'observe'], tenants: ['0'] },
};
const AS_ADMIN = { authorization: 'Bearer admin' };
const TOTALS = { usage: { by: ['customer', { field: 'time', every: 'day' }], sum: ['price'] } };
const CALL = { event_id: 'first', customer: 'acme', time: '2026-04-02', price: '0.00000010' };
const ONE_CALL = { code: 0, stdout: '{"count": "1", "sum": {"price": "0.00000010"}}\n', stderr: '' };

const pythonTest = programTests('python3');
const site = new Deployment(null, root);
let broker: Awaited<ReturnType<typeof connectEmbeddedBroker>>;

beforeAll(async () => {
  await buildServices();
  const tokens = Object.entries(GRANTS).map(([name, grant]) => ({
    name,
    hash: `sha256:${hash('sha256', name)}`,
    grants: [grant],
  }));
  site.set({
    TIDEMARK_DATA: site.folder,
    TIDEMARK_TABLES_DIR: site.path('tables'),
    TIDEMARK_AUTH: 'tokens',
    TIDEMARK_TOKENS_FILE: site.write('tokens.json', { tokens }),
    RELAY_INTAKE: 'on',
  });
  for (const table of ['api%2Ecalls', 'flawed', 'dead', 'lost']) site.saveTable(table, { totals: TOTALS });
  site.saveTable('hooks', {
    totals: TOTALS,
    sender: { format: 'json' },
    schema: { type: 'object', required: ['price'] },
  });
  site.saveTable('split', { totals: TOTALS, partitions: 2 });
  broker = await connectEmbeddedBroker({
    folder: site.path('queue'),
    clock: systemClock,
    sleeper: systemSleeper,
    random: systemRandom,
  });
  await site.start();
}, MS_MAX);

afterAll(async () => {
  await broker.close();
  await site.remove();
});

function runPython(python: string, args: readonly string[], token = 'billing'): Promise<Said> {
  const options = { cwd: path.join(root, 'docs/examples'), env: { PATH: process.env.PATH, TIDEMARK_TOKEN: token } };
  return new Promise((resolve) =>
    execFile(python, ['-B', ...args], options, (error, stdout, stderr) =>
      resolve({ code: error === null ? 0 : Number(error.code ?? -1), stdout, stderr }),
    ),
  );
}

function query(python: string, table: string, args: readonly string[] = [], token?: string): Promise<Said> {
  const { relay, fold } = site.urls;
  return runPython(python, ['complete_query.py', table, 'usage', '--relay', relay, '--fold', fold, ...args], token);
}

const post = (route: string, ...body: object[]) => ask(site.urls.ingest + route, JSON.stringify(body), AS_ADMIN);
const failure = (reason: string) => ({ code: 1, stdout: '', stderr: expect.stringContaining(reason) });

pythonTest('the example fails while an acknowledged event stays queued, and counts it afterwards', async ({ file }) => {
  // No relay drains a queue whose lease another holds.
  await site.stop(['relay']);
  const lease = await broker.acquireLease('intake/0', 'test', MS_MAX);
  expect(lease).not.toBeNull();
  await site.start(['relay']);
  await post('/v1/ingest?table=api.calls', CALL);
  expect(await query(file, 'api.calls', ['--wait', '0'])).toEqual(failure('still queued (1)'));
  await lease?.release();
  expect(await query(file, 'api.calls')).toEqual(ONE_CALL);
});

pythonTest('as a module, it returns the exact decimals of a range from all partitions', async ({ file }) => {
  const calls = Array.from({ length: 100 }, (_, id) => ({ ...CALL, event_id: id, price: '9007199254740993.01' }));
  await post('/v1/ingest?table=split', ...calls, { ...CALL, time: '2026-05-01' });
  const program = [
    'from complete_query import Tidemark',
    `tidemark = Tidemark("${site.urls.relay}", "${site.urls.fold}", token="billing")`,
    'print(tidemark.query("split", "usage", {"by": "customer", "from": "2026-04-01", "to": "2026-05-01"}))',
  ];
  const stdout =
    "[{'customer': 'acme', 'count': Decimal('100'), 'sum': {'price': Decimal('900719925474099301.00')}}]\n";
  expect(await runPython(file, ['-c', program.join('\n')])).toEqual({ code: 0, stdout, stderr: '' });
  const { partitions } = await ask<{ partitions: number[] }>(
    `${site.urls.fold}/v1/streams/0.split/watermark`,
    undefined,
    AS_ADMIN,
  );
  expect(partitions.filter((seq) => seq > 0)).toHaveLength(2);
});

pythonTest('a reject, a dead letter and a warning each fail the query of their own table', async ({ file }) => {
  await post('/v1/in/0/hooks', CALL, { event_id: 'no price' });
  await post('/v1/ingest?table=flawed', { ...CALL, price: 'much' });
  await broker.publish({ queueName: '0', table: 'dead' }, Buffer.from('no event'));
  expect(await query(file, 'dead')).toEqual(failure('dead has dead letters'));
  expect(await query(file, 'hooks')).toEqual(failure('tidemark erase 0.hooks_rejected'));
  expect(await query(file, 'flawed')).toEqual(failure('price'));
});

pythonTest('it refuses a missing token, a single partition and a limit', async ({ file }) => {
  expect(await query(file, 'split', [], '')).toEqual(failure(': 401 '));
  expect(await query(file, 'split~1of2')).toEqual(failure(': 404 '));
  expect(await query(file, 'split', ['limit=1'])).toEqual(failure("'limit' is not supported"));
});

pythonTest('a loss in the queue fails the query until the caller names it', async ({ file }) => {
  await post('/v1/ingest?table=lost', CALL);
  const time = '2026-04-03T00:00:00.000Z';
  await announceIdReset(broker, { base: 1n, atMs: Date.parse(time), lostBy: '0' });
  expect(await query(file, 'lost')).toEqual(failure(`lost events before ${time}`));
  expect(await query(file, 'lost', ['--resent-loss', time])).toEqual(ONE_CALL);
});
