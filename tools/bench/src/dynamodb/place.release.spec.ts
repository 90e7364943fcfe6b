import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';

const BENCHMARK = `const { openPlace } = await import('./place.ts');
  const place = await openPlace({ writeUnits: 2_000_000 });
  await place.newTables();
  await place.close();
  process.exit();`;

/** Runs a benchmark in a shell whose AWS is a server on loopback, which notes each request and denies it. */
async function runBenchmark(flags: readonly string[], input: string) {
  const signatures: string[] = [];
  const aws = createServer((request, response) => {
    signatures.push(request.headers.authorization ?? '');
    response.writeHead(400).end('{"__type":"AccessDeniedException"}');
  });
  await once(aws.listen(0, '127.0.0.1'), 'listening');
  const env = {
    PATH: process.env.PATH,
    AWS_REGION: 'eu-west-1',
    AWS_ACCESS_KEY_ID: 'shell',
    AWS_SECRET_ACCESS_KEY: 'shell',
    AWS_ENDPOINT_URL: `http://127.0.0.1:${(aws.address() as AddressInfo).port}`,
    AWS_EC2_METADATA_DISABLED: 'true',
  };
  const args = ['--input-type=module', '-e', BENCHMARK, '--', ...flags];
  const ended = Promise.withResolvers<string>();
  const child = execFile(process.execPath, args, { cwd: import.meta.dirname, env }, (_, stdout, stderr) =>
    ended.resolve(stdout + stderr),
  );
  child.stdin?.end(input);
  const output = await ended.promise;
  aws.close();
  return { code: child.exitCode, output, signatures };
}

test('credentials in the shell do not send a benchmark to AWS', async () => {
  expect(await runBenchmark([], '')).toMatchObject({ output: expect.stringContaining('stand-in'), signatures: [] });
});

test.each(['', 'no\n'])('--aws prints the region and the cost, and sends nothing after the input %j', async (input) => {
  expect(await runBenchmark(['--aws'], input)).toEqual({
    code: 1,
    output: expect.stringMatching(/in eu-west-1 .* 1\.25 USD .* nothing was sent to AWS\n$/s),
    signatures: [],
  });
});

test('--aws uses the region and the credentials of the shell after a yes', async () => {
  const { signatures } = await runBenchmark(['--aws'], 'yes\n');
  expect(signatures[0]).toMatch(/Credential=shell\/\d+\/eu-west-1\/dynamodb/);
});
