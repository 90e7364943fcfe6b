import { once } from 'node:events';
import { createServer, type RequestListener, request } from 'node:http';
import type { AddressInfo } from 'node:net';
import { connectS3Archive } from '@tidemark/archive/s3';
import { ManualTime, SeededRandom } from '@tidemark/kernel/testing';
import { S3_BUCKET, S3_CREDENTIALS, s3Tests } from '@tidemark/tools-services/testing';
import { ExactlyOnce } from './exactly-once.ts';
import { ExportSite, range } from './export-site.ts';

const MS_MAX = 300_000;
jest.setTimeout(MS_MAX);
const s3Test = s3Tests();

let at: ExportSite;
beforeEach(async () => {
  at = await ExportSite.start({ calls: {}, unheld: {} });
  const { accessKeyId, secretAccessKey } = S3_CREDENTIALS;
  Object.assign(at.env, {
    AWS_ACCESS_KEY_ID: accessKeyId,
    AWS_SECRET_ACCESS_KEY: secretAccessKey,
    AWS_EC2_METADATA_DISABLED: 'true',
  });
});
afterEach(() => at.remove());

for (const [title, name] of [
  ['EXP-1, EXP-5: three exporters share a bucket, through kills and an erasure', 'killsAndErasure'],
  ['EXP-4: after a restore the files of a bucket stay until a rewind', 'restore'],
  ['EXP-7: retention removes no file of a bucket', 'retention'],
] as const)
  s3Test(
    title,
    async ({ endpoint }) => {
      const bucket = {
        endpoint,
        region: 'us-east-1',
        bucket: S3_BUCKET,
        prefix: `${name}/`,
        credentials: S3_CREDENTIALS,
      };
      const place = connectS3Archive({ ...bucket, sleeper: new ManualTime(), random: new SeededRandom(1) });
      const cases = new ExactlyOnce(at, place, `s3://${S3_BUCKET}/${name} --endpoint ${endpoint}`);
      await cases[name]().finally(() => place.close());
    },
    MS_MAX,
  );

/** Runs the work beside a server, and returns the requests that this got. */
async function requestsOf(listener: RequestListener, work: (url: string) => Promise<unknown>): Promise<string[]> {
  const seen: string[] = [];
  const server = createServer(listener).listen(0, '127.0.0.1');
  server.on('request', ({ method, url, headers }) =>
    seen.push(`${method} ${url!.split('?')[0]} ${headers.range ?? ''}`),
  );
  await once(server, 'listening');
  await work(`http://127.0.0.1:${(server.address() as AddressInfo).port}`).finally(() => server.close());
  return seen;
}

s3Test(
  'a run with nothing new reads only the footer of the last file',
  async ({ endpoint }) => {
    const line = `export calls s3://${S3_BUCKET}/idle --rows 5000 --endpoint`;
    await at.post('calls', range(1, 10_000));
    await at.ok(line, endpoint);
    const forward: RequestListener = (asked, response) => {
      const { method, headers, url } = asked;
      asked.pipe(
        request(endpoint + url, { method, headers }, (got) =>
          got.pipe(response.writeHead(got.statusCode!, got.headers)),
        ),
      );
    };
    expect(await requestsOf(forward, (url) => at.ok(line, url))).toEqual([
      `GET /${S3_BUCKET}/ `,
      `GET /${S3_BUCKET}/ `,
      expect.stringMatching(/^GET .*05001\.parquet bytes=-8$/),
      expect.stringMatching(/^GET .*05001\.parquet bytes=-1?\d{3}$/),
    ]);
  },
  MS_MAX,
);

test.each([
  ['ignores', 200, ''],
  ['refuses', 501, '<Error><Code>NotImplemented</Code></Error>'],
])('a server that %s conditional writes gets no events', async (_, status, body) => {
  await at.post('calls', [1]);
  const serve: RequestListener = ({ method }, response) =>
    method === 'PUT' ? response.writeHead(status).end(body) : response.end('<ListBucketResult></ListBucketResult>');
  const seen = await requestsOf(serve, (url) =>
    at.fails(/conditional writes/, 'export calls s3://lake --endpoint', url),
  );
  expect(seen.join()).not.toContain('.parquet');
});
