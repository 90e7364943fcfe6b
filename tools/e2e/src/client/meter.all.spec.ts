// Scripts that record events with the meter and then simply end, against real services with tokens.
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import path from 'node:path';
import { pathToFileURL } from 'node:url';
import { Deployment } from '../testing/deployment.ts';
import { type Ended, freePorts, Launcher } from '../testing/launcher.ts';
import { root } from '../testing/root.ts';
import { buildServices } from '../testing/service-process.ts';

jest.setTimeout(180_000);

const CLIENT = pathToFileURL(path.join(root, 'libs/client/plain/index.ts')).href;
const TOTALS = { usage: { by: ['customer', { field: 'time', every: 'day' }], sum: ['bytes'] } };
const APRIL = "time: '2026-04-10T09:00:00Z'";

const deployment = new Deployment(null, root);
let token: string;

beforeAll(async () => {
  await buildServices();
  deployment.saveTable('calls', { totals: TOTALS });
  deployment.saveTable('strict', { totals: TOTALS, schema: { type: 'object', required: ['user'] } });
  deployment.saveTable('other_id', { id_field: 'id' });
  deployment.set({ TIDEMARK_DATA: deployment.path('data'), TIDEMARK_TABLES_DIR: deployment.path('tables') });
  token = await addToken('service', 'insert');
  const billing = await addToken('billing', 'read,observe');
  deployment.set({ TIDEMARK_AUTH: 'tokens', TIDEMARK_TOKENS_FILE: deployment.path('tokens.json') });
  await deployment.start();
  deployment.set({ TIDEMARK_TOKEN: billing });
});
afterAll(() => deployment.remove());

async function addToken(name: string, actions: string): Promise<string> {
  const options = ['--file', 'tokens.json', '--name', name, '--actions', actions, '--tenants', '0'];
  return /shown only once: (\S+)/.exec(await deployment.tidemark('token', 'add', ...options))![1]!;
}

function runScript(code: string, options: object = {}): Promise<Ended> {
  const script = `import { connectMeter } from '${CLIENT}';
    const options = ${JSON.stringify({ url: deployment.urls.ingest, table: 'calls', token, ...options })};
    const meter = connectMeter(options);
    ${code}`;
  return new Launcher(deployment, [], { command: [process.execPath, '--input-type=module', '--eval', script] }).ended;
}

const invoice = (table: string) =>
  deployment.run('invoice', table, 'usage', table, '--by', 'customer', '--month', '2026-04', '--first', '--json');

test('a script that simply ends sends its events, and the invoice has every digit', async () => {
  const code = `for (let n = 0; n < 2500; n++) meter.record({ customer: 'acme', ${APRIL}, bytes: 2n ** 53n + 1n });`;
  expect(await runScript(code)).toMatchObject({ code: 0, stderr: '' });
  expect(await invoice('calls')).toMatchObject({
    code: 0,
    stdout: expect.stringContaining(`"count":2500,"sum":{"bytes":${2500n * (2n ** 53n + 1n)}}`),
  });
});

test('a refused event is reported, also just before the end, and fails the invoice as a reject', async () => {
  const refused = `meter.record({ customer: 'globex', ${APRIL}, bytes: 1 });`;
  const { stderr } = await runScript(`${refused} await meter.flush(); ${refused} ${refused}`, { table: 'strict' });
  expect(stderr).toMatch(/^meter of strict: 1 event refused.*user.*\nmeter of strict: 2 events refused.*\n$/);
  const billed = await invoice('strict');
  expect(billed.code).not.toBe(0);
  expect(billed.stderr).toContain('rejects=3');
});

test('a table that reads another id field is reported', async () => {
  expect((await runScript('meter.record({});', { table: 'other_id' })).stderr).toContain('set idField');
});

test('a script that cannot send its events ends, says why, and fails', async () => {
  const [closedPort] = await freePorts(1);
  const silent = createServer((socket) => socket.on('error', () => {}).resume()).listen(0, '127.0.0.1');
  await once(silent, 'listening');
  const hanging = { url: `http://127.0.0.1:${(silent.address() as AddressInfo).port}`, timeoutMs: 1200 };
  const record = 'meter.record({}); meter.record({});';
  const manyMeters = `${record} for (let n = 0; n < 12; n++) setTimeout(() => connectMeter(options).record({}), 170 * n);`;
  const ended = await Promise.all([
    runScript(record, { url: `http://127.0.0.1:${closedPort}` }),
    runScript(record, { token: 'wrong' }),
    runScript(record, { table: 'misspelled' }),
    runScript(manyMeters, hanging),
    runScript(`${record} process.exit(0);`),
  ]).finally(() => silent.close());
  const reasons = ['ECONNREFUSED', 'status 401', 'status 404', 'no response within 1200 ms', ''];
  expect(ended).toMatchObject(
    reasons.map((reason) => ({
      code: 1,
      stderr: expect.stringMatching(`ended with 2 events not confirmed.*${reason}`),
    })),
  );
  expect(ended[1].stderr.trimEnd().split('\n')).toHaveLength(2);
});
