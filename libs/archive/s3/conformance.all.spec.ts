import { ManualTime, SeededRandom } from '@tidemark/kernel/testing';
import { S3_BUCKET, S3_CREDENTIALS, s3Tests } from '@tidemark/tools-services/testing';
import type { Archive } from '../port.ts';
import { archiveConformance } from '../testing/index.ts';
import { connectS3Archive, type S3ArchiveOptions } from './index.ts';

const s3Test = s3Tests();
const time = new ManualTime();
const random = new SeededRandom(1);
const opened: Archive[] = [];
afterAll(() => Promise.all(opened.map((archive) => archive.close())));

function open(endpoint: string, options: Partial<S3ArchiveOptions> = {}): Archive {
  const place = { endpoint, region: 'us-east-1', bucket: S3_BUCKET, prefix: `logs/${opened.length}/` };
  opened.push(connectS3Archive({ ...place, credentials: S3_CREDENTIALS, sleeper: time, random, ...options }));
  return opened.at(-1)!;
}

const fails = (call: Promise<unknown>, text: string) =>
  expect(call).rejects.toMatchObject({ code: 'unavailable', message: expect.stringContaining(text) });

for (const { title, run } of archiveConformance) s3Test(title, ({ endpoint }) => run(open(endpoint)));

s3Test(
  'more files than one page are listed',
  async ({ endpoint }) => {
    const archive = open(endpoint);
    const names = Array.from({ length: 1001 }, (_, nth) => String(1000 + nth));
    for (let at = 0; at < names.length; at += 20)
      await Promise.all(names.slice(at, at + 20).map((name) => archive.put(`a/${name}`, Buffer.from('x'))));
    expect(await archive.files('a')).toEqual(names);
  },
  180_000,
);

s3Test(
  'a bucket that is missing, refuses, hangs or is away is not taken for an empty one',
  async ({ endpoint, server }) => {
    await fails(open(endpoint, { bucket: 'misspelt' }).get('a'), 'has no bucket: create it');
    const refused = open(endpoint, { credentials: { ...S3_CREDENTIALS, secretAccessKey: 'wrong' } });
    await fails(refused.get('a'), 'refuses s3:GetObject');
    await fails(refused.put('a', Buffer.from('x')), 'refuses s3:PutObject');
    await server.pause();
    const hanging = open(endpoint).get('a');
    time.advance(20_000);
    await fails(hanging, 'does not respond');
    await server.crash();
    await fails(open(endpoint).folders(), 'cannot be reached');
  },
);
