import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { motoTests } from '@tidemark/tools-services/testing';
import { STAND_IN } from '../dynamodb/place.ts';

const motoTest = motoTests();

/** Runs outside Jest, because the client is installed on demand. Each point is `[table, minute, units]`. */
const SCRIPT = `
  import { installOnDemand } from '../../../launcher/install.mjs';
  import { readWriteUnits } from './write-units.ts';
  const [options, tables, points] = JSON.parse(process.argv[1]);
  const { CloudWatchClient, PutMetricDataCommand } = await installOnDemand('@aws-sdk/client-cloudwatch', []);
  const fromMs = (Math.floor(Date.now() / 60_000) - 10) * 60_000;
  const MetricData = points.map(([table, minute, Value]) => ({
    MetricName: 'ConsumedWriteCapacityUnits',
    Dimensions: [{ Name: 'TableName', Value: table }],
    Timestamp: new Date(fromMs + minute * 60_000),
    Value,
  }));
  await new CloudWatchClient(options).send(new PutMetricDataCommand({ Namespace: 'AWS/DynamoDB', MetricData }));
  console.log(await readWriteUnits(options, tables, fromMs, fromMs + 120_000).catch((error) => error.message));`;

async function unitsOfTwoMinutes(endpoint: string, tables: string[], points: unknown[]): Promise<string | undefined> {
  const args = ['--input-type=module', '-e', SCRIPT, JSON.stringify([{ ...STAND_IN, endpoint }, tables, points])];
  const { stdout } = await promisify(execFile)(process.execPath, args, { cwd: import.meta.dirname });
  return stdout.trim().split('\n').at(-1);
}

motoTest('the write units are those of the given tables and minutes', async ({ endpoint }) => {
  const points = [
    ['ops', -1, 1],
    ['ops', 0, 20],
    ['ops', 1, 300],
    ['ops', 2, 4000],
    ['views', 1, 50_000],
    ['views', 3, 600_000],
    ['leases', 1, 7_000_000],
  ];
  expect(await unitsOfTwoMinutes(endpoint, ['ops', 'views'], points)).toBe('50320');
});

motoTest('units that CloudWatch may not have published in full are not reported', async ({ endpoint }) => {
  const refusal = 'CloudWatch has not published these minutes yet';
  expect(await unitsOfTwoMinutes(endpoint, ['early'], [['early', 0, 20]])).toBe(refusal);
  expect(await unitsOfTwoMinutes(endpoint, ['late'], [['late', 2, 20]])).toBe(refusal);
});
