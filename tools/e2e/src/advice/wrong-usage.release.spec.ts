// Advice that needs a set-up of its own: a second folder of tables, or tokens.
import { cpSync } from 'node:fs';
import { untilPasses } from '../testing/deployment.ts';
import { buildServices } from '../testing/service-process.ts';
import { BilledSite } from './billed-site.ts';

const CALL = { event_id: 'a', customer: 'acme', time: '2025-01-10', cents: 2 };
const like = expect.stringMatching;

jest.setTimeout(120_000);
beforeAll(() => buildServices());

test.each([{}, { partitions: 2 }])('a void is billed only once it is deployed, in a table with %j', async (fields) => {
  await using site = new BilledSite(null);
  site.define(fields);
  const deploy = (): void => cpSync(site.path('tables'), site.path('deployed'), { recursive: true });
  deploy();
  site.set({ TIDEMARK_TABLES_DIR: site.path('deployed') });
  await site.start();
  site.set({ TIDEMARK_TABLES_DIR: site.path('tables') });
  await site.send(CALL, { ...CALL, event_id: 'b', cents: 500 });
  await site.untilFolded();

  site.define({ void: [{ where: { event_id: ['b', 'c'] }, arrived_to: new Date().toISOString(), reason: 'a test' }] });
  expect(await site.bill(1, ['--first'])).toMatchObject({ code: 1, stderr: like(/deploy that file/) });
  expect(await site.run('doctor', '--strict')).toMatchObject({ code: 1, stdout: like(/warning .* other voids/) });
  deploy();
  await untilPasses(async () => expect((await site.run('doctor')).stdout).not.toContain('other voids'));
  expect(await site.bill(1, ['--first'])).toMatchObject({ code: 0 });

  // With the services' own folder, an invoice can follow a change at once.
  site.set({ TIDEMARK_TABLES_DIR: site.path('deployed') });
  await site.tidemark('table', 'void', 'calls', '--undo=1', '--yes');
  expect(await site.bill(1, ['--first'], 'other-invoices')).toMatchObject({ code: 0 });
  expect(site.billed.map(({ sum }) => sum.cents)).toEqual([2, 502]);
});

test("recovering a confined caller's rejects bills no other customer", async () => {
  await using site = new BilledSite(null);
  const confined = { insert: true, check: { customer: { eq: { claim: 'org' } } } };
  site.define({ sender: { format: 'json' }, grants: { backend: { insert: true }, customer: confined } });
  async function addToken(...options: string[]): Promise<string> {
    const printed = await site.tidemark('token', 'add', '--file=tokens.json', '--tenants=0', '--json', ...options);
    return JSON.parse(printed).token;
  }
  const acme = await addToken('--name=acme', '--actions=insert', '--roles=customer', '--claims={"org":"acme"}');
  const operator = await addToken('--name=operator', '--actions=read,insert,observe', '--roles=backend');
  site.set({ TIDEMARK_AUTH: 'tokens', TIDEMARK_TOKENS_FILE: site.path('tokens.json') });
  await site.start();
  site.set({ TIDEMARK_TOKEN: operator });
  const body = [CALL, { ...CALL, event_id: 'b', customer: 'globex', cents: 500 }, { time: CALL.time, cents: 20 }];
  await site.post('ingest', '/v1/in/0/calls', { body, headers: { authorization: `Bearer ${acme}` } });

  const failed = await site.bill(1, ['--first']);
  expect(await site.paste(failed, 'the output of')).toMatchObject({ code: 1, stdout: '', stderr: like(/of acme, /) });
  const file = site.write('acme.ndjson', (await site.paste(failed, 'the output of', '--caller=acme')).stdout);
  const imported = await site.run('ingest', file, '--table=calls', `--token-file=${site.write('acme.secret', acme)}`);
  expect(imported).toMatchObject({ code: 1, stderr: like(/check failed/) });
  await site.bill(1, ['--first', '--accept=rejects=2']);
  expect(site.billed).toMatchObject([{ customer: 'acme', count: 2, sum: { cents: 22 } }]);
});
