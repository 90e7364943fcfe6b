/** Buckets that answer as AWS, R2 and Google document it. All of them are mocks on loopback. */
import { execFile } from 'node:child_process';
import { hash } from 'node:crypto';
import { createServer, type IncomingMessage } from 'node:http';
import path from 'node:path';
import { buffer } from 'node:stream/consumers';
import { promisify } from 'node:util';
import { Surroundings } from '@tidemark/driver/aws/testing';
import { ManualTime, SeededRandom, until } from '@tidemark/kernel/testing';
import { type Archive, ColdFile } from '../port.ts';
import { connectS3Archive, type S3ArchiveOptions } from './index.ts';

type Refusal = readonly [status: number, code: string, message: string, headers?: Record<string, string>];

const FILE = Buffer.from('ops');
const KEY = { accessKeyId: 'key', secretAccessKey: 'secret' };
const around = new Surroundings();
const opened: Archive[] = [];
let time: ManualTime;

beforeEach(() => {
  time = new ManualTime();
  // The SDK's own repeats wait in real time.
  around.awsVariables({ AWS_MAX_ATTEMPTS: '1' });
});
afterEach(async () => {
  for (const archive of opened.splice(0)) await archive.close();
  around.close();
});

/** Has FILE under every name, unless it refuses. */
function bucket(refuse: (request: IncomingMessage, body: Buffer) => Refusal | false = () => false): Promise<string> {
  const server = createServer(async (request, response) => {
    const refusal = refuse(request, await buffer(request));
    if (!refusal) return response.end(request.method === 'GET' ? FILE : '');
    const [status, code, message, headers] = refusal;
    return response.writeHead(status, headers).end(`<Error><Code>${code}</Code><Message>${message}</Message></Error>`);
  });
  return around.serve(server);
}

function open(endpoint: string, options: Pick<S3ArchiveOptions, 'credentials'> = { credentials: KEY }): Archive {
  const place = { endpoint, region: 'us-east-1', bucket: 'ops', prefix: '' };
  opened.push(connectS3Archive({ ...place, ...options, sleeper: time, random: new SeededRandom(1) }));
  return opened.at(-1)!;
}

const refusing = async (...refusal: Refusal): Promise<Archive> => open(await bucket(() => refusal));

const fails = (call: Promise<unknown>, text: RegExp) =>
  expect(call).rejects.toMatchObject({ code: 'unavailable', message: expect.stringMatching(text) });

/** Until a call waits for its next attempt, beside the timer of its end. */
async function untilItWaits(): Promise<void> {
  await until(() => time.sleepers >= 2);
}

test('LIF-7: a file in Glacier is named with its cure, and is no passing fault', async () => {
  const reading = (await refusing(403, 'InvalidObjectState', 'Not valid for the storage class')).get('s/1.gz');
  await expect(reading).rejects.toBeInstanceOf(ColdFile);
  await expect(reading).rejects.toThrow(/^s\/1.gz in the archive s3:\/\/ops\/ is in cold storage.*restore it/);
});

test.each<[Refusal, RegExp]>([
  [[403, 'AccessDenied', 'may not perform: kms:GenerateDataKey on key/1'], /on key\/1\): the KMS key of the bucket/],
  [[400, 'KMS.DisabledException', 'key/1 is disabled'], /refuses s3:PutObject .*disabled\): the KMS key/],
  [[403, 'AccessDenied', 'denied in a\nbucket policy'], /denied in a bucket policy\): check the credentials/],
  [[400, 'InvalidRequest', 'no such thing'], /refuses s3:PutObject \(InvalidRequest: no such thing\)$/],
  [[301, 'PermanentRedirect', 'use another endpoint'], /is in another region .*: correct AWS_REGION/],
  [[500, 'InternalError', 'try again'], /cannot be reached \(InternalError: try again\)/],
])('the refusal %j keeps its words', async (refusal, text) => {
  await fails((await refusing(...refusal)).put('a', FILE), text);
});

test.each([
  ['Access Denied', 's3:PutObject'],
  ['may not perform: kms:GenerateDataKey on key/1', 'kms:GenerateDataKey'],
])('the denial "%s" names %s to clients', async (message, permission) => {
  await expect((await refusing(403, 'AccessDenied', message)).put('a', FILE)).rejects.toMatchObject({ permission });
});

test.each([
  [301, 'PermanentRedirect'],
  [400, 'AuthorizationHeaderMalformed'],
])('a bucket that names its region in a %i is asked there from then on', async (status, code) => {
  let misled = 0;
  const endpoint = await bucket(({ headers }) => {
    if (headers.authorization!.includes('/eu-west-1/')) return false;
    misled++;
    return [status, code, 'wrong region', { 'x-amz-bucket-region': 'eu-west-1' }];
  });
  const archive = open(endpoint);
  expect(await Promise.all([archive.get('a'), archive.get('b')])).toEqual([FILE, FILE]);
  const before = misled;
  await archive.put('a', FILE);
  expect(misled).toBe(before);
  const never = await refusing(status, code, 'wrong region', { 'x-amz-bucket-region': 'eu-west-1' });
  await fails(never.get('a'), /wrong region/);
});

test('a write has the checksum that Object Lock demands', async () => {
  const endpoint = await bucket(
    ({ headers }, body) => headers['content-md5'] !== hash('md5', body, 'base64') && [400, 'InvalidRequest', 'no MD5'],
  );
  await expect(open(endpoint).put('a', FILE)).resolves.toBeUndefined();
});

test('a file that is gone already is removed, but not one of a bucket that is gone', async () => {
  await expect((await refusing(404, 'NoSuchKey', 'no such key')).remove('a')).resolves.toBeUndefined();
  await fails((await refusing(404, 'NoSuchBucket', 'no such bucket')).remove('a'), /has no bucket/);
});

test.each([
  [429, 'TooManyRequests'],
  [503, 'SlowDown'],
])('OPS-4: a write that gets a %i %s is repeated for 20 s', async (status, code) => {
  let writes = 0;
  const archive = open(await bucket(() => ++writes !== 2 && [status, code, 'one write a second']));
  const writing = archive.put('archive.json', FILE);
  await untilItWaits();
  time.advance(999);
  expect(time.sleepers).toBe(2);
  time.advance(1001);
  await writing;

  const throttled = archive.put('archive.json', FILE);
  await untilItWaits();
  time.advance(20_000);
  await fails(throttled, /has throttled s3:PutObject for 20 s .*one write a second/);
  expect(time.sleepers).toBe(0);
});

test('OPS-4: a call fails after 10 s if the source of credentials hangs, and the next one asks it anew', async () => {
  const { hangs } = await around.hangingAgent();
  const endpoint = await bucket(({ headers }) => !headers.authorization!.includes('of-the-agent') && [403, 'No', '']);
  const archive = open(endpoint, {});
  const reading = archive.get('a');
  await hangs;
  time.advance(10_000);
  await fails(reading, /no AWS credentials are available now .*did not respond within 10 s/);
  expect(await archive.get('a')).toEqual(FILE);
});

test.each(['http', 'https'])('calls over %s take the proxy, also those with a large file', async (scheme) => {
  const { host } = new URL(await bucket());
  const asked = await around.proxy();
  await fails(open(`${scheme}://${host}`).put('a', Buffer.alloc(3 << 20)), /./);
  expect([...asked]).toEqual([host]);
});

test('a bucket in NO_PROXY is called directly, and STS through the proxy', async () => {
  const [endpoint, sts] = [await bucket(), await bucket()];
  const asked = await around.proxy({ NO_PROXY: new URL(endpoint).host });
  expect([await open(endpoint).get('a'), asked.size]).toEqual([FILE, 0]);
  around.awsVariables({
    AWS_ENDPOINT_URL_STS: sts,
    AWS_ROLE_ARN: 'arn:aws:iam::111122223333:role/relay',
    AWS_WEB_IDENTITY_TOKEN_FILE: __filename,
  });
  await fails(open(endpoint, {}).get('a'), /./);
  expect([...asked]).toEqual([new URL(sts).host]);
});

test('the proxy of the environment counts only with NODE_USE_ENV_PROXY', async () => {
  const code = `const { agentSettings } = await import('@tidemark/driver/aws');
    console.log(agentSettings().httpsAgent.proxyEnv?.HTTPS_PROXY ?? 'none');`;
  const HTTPS_PROXY = await bucket();
  const proxyWith = async (env: NodeJS.ProcessEnv): Promise<string> => {
    const options = { cwd: path.dirname(__filename), env: { HTTPS_PROXY, ...env } };
    return (await promisify(execFile)(process.execPath, ['--input-type=module', '-e', code], options)).stdout.trim();
  };
  expect([await proxyWith({}), await proxyWith({ NODE_USE_ENV_PROXY: '1' })]).toEqual(['none', HTTPS_PROXY]);
});
