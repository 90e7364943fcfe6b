import { readdirSync } from 'node:fs';
import { countsOf } from '../testing/launcher.ts';
import { inSite, start, withServers } from './dynamodb-site.ts';
import { SAMPLE_USAGE } from './sample-usage.ts';

withServers('the demo on DynamoDB and NATS prints the same counts and usage as on the default stores', async () => {
  const ended = await start(['--demo']).ended;
  expect(ended).toMatchObject({ code: 0, stderr: expect.stringContaining('rate is that of the emulator') });
  expect(countsOf(ended)).toEqual({ accepted: 1000, duplicates: 1000, failed: 0, folded: 1000 });
  expect(ended.stdout.replaceAll(/ +/g, ' ')).toContain(SAMPLE_USAGE);
  expect(readdirSync(inSite('tmp'))).toEqual([]);
});
