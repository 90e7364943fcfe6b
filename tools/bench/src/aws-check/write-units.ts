import path from 'node:path';
import { root } from '@tidemark/tools-e2e/deployment';

interface Datapoint {
  readonly Timestamp: Date;
  readonly Sum: number;
}

/**
 * Sums the write units that the tables consumed from `fromMs` up to `toMs`, which are whole minutes. The services do
 * not count units, so this asks CloudWatch. Rejects rather than return a sum that may be incomplete.
 */
export async function readWriteUnits(
  clientOptions: object,
  tables: readonly string[],
  fromMs: number,
  toMs: number,
): Promise<number> {
  const { installOnDemand } = await import(path.join(root, 'tools/launcher/install.mjs'));
  const { CloudWatchClient, GetMetricStatisticsCommand } = await installOnDemand('@aws-sdk/client-cloudwatch', []);
  const client = new CloudWatchClient(clientOptions);
  let units = 0;
  for (const table of tables) {
    const command = new GetMetricStatisticsCommand({
      Namespace: 'AWS/DynamoDB',
      MetricName: 'ConsumedWriteCapacityUnits',
      Dimensions: [{ Name: 'TableName', Value: table }],
      Statistics: ['Sum'],
      Period: 60,
      StartTime: new Date(fromMs),
      EndTime: new Date(),
    });
    const { Datapoints: minutes = [] }: { Datapoints?: Datapoint[] } = await client.send(command);
    const measured = minutes.filter(({ Timestamp }) => Timestamp.getTime() < toMs);
    // Writes in a later minute show that the earlier minutes have been published.
    const hasLater = minutes.some(({ Timestamp, Sum }) => Timestamp.getTime() >= toMs && Sum > 0);
    if (measured.length === 0 || !hasLater) throw new Error('CloudWatch has not published these minutes yet');
    for (const { Sum } of measured) units += Sum;
  }
  return units;
}
