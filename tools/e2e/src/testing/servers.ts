import { DynamoDBClient } from '@aws-sdk/client-dynamodb';
import { startFaultProxy, startServices } from '@tidemark/tools-services';

export interface Servers {
  readonly postgres: string;
  readonly nats: string;
  /** A proxy that enforces the shipped policies. */
  readonly dynamodb: string;
  /** The emulator behind that proxy. */
  readonly emulator: string;
  readonly client: DynamoDBClient;
  stop(): Promise<void>;
}

export async function startServers(): Promise<Servers> {
  const { postgres, dynamodb, nats, stop } = await startServices({ postgres: true, dynamodb: true, nats: true });
  if (postgres.kind === 'absent' || dynamodb.kind === 'absent' || nats.kind === 'absent') {
    await stop();
    throw new Error(
      `a server is missing: ${[postgres, dynamodb, nats].flatMap((one) => ('reason' in one ? one.reason : []))}`,
    );
  }
  const proxy = await startFaultProxy(dynamodb.endpoint);
  const credentials = { accessKeyId: 'e2e', secretAccessKey: 'e2e' };
  const client = new DynamoDBClient({ endpoint: dynamodb.endpoint, region: 'us-east-1', credentials });
  const end = async (): Promise<void> => {
    client.destroy();
    await proxy.close().finally(stop);
  };
  return {
    postgres: postgres.endpoint,
    nats: nats.endpoint,
    dynamodb: proxy.endpoint,
    emulator: dynamodb.endpoint,
    client,
    stop: end,
  };
}
