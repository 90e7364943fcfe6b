import { isAwsHost } from './account.ts';
import { Report } from './report.ts';

const ENDING = { place: 'AWS in eu-west-1', left: [], metrics: '', warnings: [] };

test.each([
  'arn:aws:sts::123456789012:assumed-role/Sandbox/someone@example.com',
  'getaddrinfo ENOTFOUND 123456789012.ddb.eu-west-1.amazonaws.com',
  'the profile 123456789012_AdministratorAccess has expired',
  `${'x'.repeat(1490)}123456789012`,
  'x-amz-security-token:12345678/secret',
  'Credential=ASIA12345678/20270104',
])('the report does not identify the account in an error or a warning: %#', (text) => {
  const report = new Report();
  report.end(text);
  const warnings = [JSON.stringify({ level: 'warn', reason: text, message: text })];
  expect(report.format({ ...ENDING, warnings })).not.toMatch(/12345678|someone/);
});

test('the verdict names each situation that no process has counted', () => {
  const report = new Report();
  report.end(null);
  const metrics = [
    'tidemark_dynamodb_rounds_total{end="conflict"} 2',
    'tidemark_dynamodb_rounds_total{end="conflict"} 3',
    'tidemark_dynamodb_rounds_total{end="lost"} 0',
  ].join('\n');
  const text = report.format({ ...ENDING, metrics });
  expect(text).toContain('\nPASSED, but not exercised: rounds lost to the other relay, throttled rounds,');
  expect(text).toContain('\ntransaction conflicts: 5\nrounds lost to the other relay: not exercised\n');
});

test("a warning comes with DynamoDB's responses", () => {
  const warnings = ['ValidationException: no such key', 'op 2 is missing', 'op 2 is missing'].map((reason) =>
    JSON.stringify({ level: 'warn', reason, message: 'no progress' }),
  );
  expect(new Report().format({ ...ENDING, warnings })).toContain(
    "3 x in the services' logs: no progress\n  reason: op 2 is missing\n  reason: ValidationException: no such key\n",
  );
});

test('a hole that only a read has met does not count for the watermark', () => {
  const metrics = 'tidemark_dynamodb_hole_seqs_total{end="held"} 6';
  expect(new Report().format({ ...ENDING, metrics })).toContain('holes that a watermark waited for: not exercised');
});

test('work that ends after an interruption changes neither the verdict nor the checks', async () => {
  jest.spyOn(console, 'error').mockImplementation(() => {});
  const report = new Report();
  await report.check('it works', () => report.end('interrupted'));
  report.end(null);
  expect(report.hasPassed).toBe(false);
  expect(report.format(ENDING)).toContain('FAILED while checking that it works: interrupted');
  expect(report.format(ENDING)).not.toContain('ok: ');
});

test.each([
  ['dynamodb.eu-west-1.amazonaws.com', true],
  ['123456789012.ddb.eu-west-1.amazonaws.com', true],
  ['streams.dynamodb.cn-north-1.amazonaws.com.cn', true],
  ['streams-dynamodb.eu-west-1.api.aws', true],
  ['vpce-1a2b3c4d-5e6f.dynamodb.us-east-1.vpce.amazonaws.com', true],
  ['127.0.0.1', false],
  ['ec2-203-0-113-25.eu-west-1.compute.amazonaws.com', false],
  ['dynamodb.eu-west-1.amazonaws.com.example.com', false],
])('%s is a host of DynamoDB: %s', (host, expected) => {
  expect(isAwsHost(host)).toBe(expected);
});
