import { execFile } from 'node:child_process';
import path from 'node:path';
import { promisify } from 'node:util';
import { onDemand } from '../testing/application.ts';
import { buildServices } from '../testing/service-process.ts';
import { SenderSite, TOKEN } from './sender-site.ts';

let site: SenderSite;
let cwd: string;

beforeAll(async () => {
  await buildServices();
  cwd = path.dirname(await onDemand('@openmeter/sdk', '@wavehouse/sdk'));
  site = await SenderSite.create();
  site.write('tables/0/tables/usage.json', { sender: { format: 'cloudevents' } });
  site.write('tables/0/tables/clicks.json', {});
  await site.start('ingest', 'relay');
}, 300_000);
afterAll(() => site.remove());

const run = async (program: string) =>
  (await promisify(execFile)(process.execPath, ['--input-type=module', '--eval', program], { cwd })).stdout;

test("SND-1: OpenMeter's SDK sends to a CloudEvents table with only its base URL changed", async () => {
  const send = (apiKey: string) =>
    run(`import { OpenMeter } from '@openmeter/sdk';
    const { events } = new OpenMeter({ baseUrl: '${site.urls.ingest}/v1/in/0/usage', apiKey: '${apiKey}' });
    const event = (id) => ({ id, type: 'prompt', subject: 'acme', data: { tokens: 5 } });
    await events.ingest(event('a'));
    await events.ingest([event('a'), event('b')]);`);
  await expect(send('wrong')).rejects.toThrow('401');
  await send(TOKEN);
  expect(await site.records('0.usage')).toMatchObject(
    ['a', 'b'].map((id) => ({ id, subject: 'acme', data: { tokens: 5 } })),
  );
});

test("ING-1: WaveHouse's SDK checks health without a token, and inserts", async () => {
  const printed = await run(`import { createClient } from '@wavehouse/sdk';
    const baseURL = '${site.urls.ingest}';
    const clicks = createClient({ baseURL, auth: () => '${TOKEN}' }).from('clicks');
    console.log(JSON.stringify([
      await createClient({ baseURL }).sys.health(),
      await clicks.insert({ event_id: 'a' }),
      await clicks.insert([{ event_id: 'a' }, { event_id: 'b' }]),
    ]));`);
  expect(JSON.parse(printed)).toMatchObject([
    { error: null },
    { data: { ok: true } },
    { data: { succeeded: 1, duplicates: 1 } },
  ]);
  expect(await site.records('0.clicks')).toEqual([{ event_id: 'a' }, { event_id: 'b' }]);
});
