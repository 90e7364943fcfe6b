import { writeFile } from 'node:fs/promises';
import path from 'node:path';
import { condaProgram } from './conda.ts';
import { freePort } from './free-port.ts';
import { OwnFolder } from './own-folder.ts';
import { type Server, startOnFreePort } from './server.ts';

export const S3_BUCKET = 'tidemark';
export const S3_CREDENTIALS = { accessKeyId: 'test', secretAccessKey: 'test-secret' };

const INNER_PORTS = ['master', 'volume', 'filer'].flatMap((part) => [`${part}.port`, `${part}.port.grpc`]);

/** SeaweedFS in one process, with one bucket. It checks signatures. */
export async function startSeaweedfs(parent: string, env: NodeJS.ProcessEnv): Promise<Server> {
  const file = await condaProgram('weed', env);
  const folder = await OwnFolder.make(parent, 's3');
  const credentials = [{ accessKey: S3_CREDENTIALS.accessKeyId, secretKey: S3_CREDENTIALS.secretAccessKey }];
  const identities = [{ name: 'test', credentials, actions: ['Admin', 'Read', 'Write', 'List'] }];
  await writeFile(path.join(folder.path, 's3.json'), JSON.stringify({ identities }));
  return startOnFreePort(folder, async (port) => {
    const endpoint = `http://127.0.0.1:${port}`;
    const args = [
      ...[
        '-logtostderr',
        'server',
        '-ip=127.0.0.1',
        `-dir=${folder.path}`,
        '-master.telemetry=false',
        '-master.peers=none',
      ],
      ...[
        '-master.volumeSizeLimitMB=64',
        '-volume.max=32',
        '-volume.minFreeSpace=100MiB',
        '-filer.localSocket=filer.sock',
      ],
      ...['-s3', '-s3.config=s3.json', `-s3.port=${port}`, '-s3.port.iceberg=0', '-s3.localSocket=s3.sock'],
    ];
    for (const name of [...INNER_PORTS, 's3.port.grpc']) args.push(`-${name}=${await freePort()}`);
    const answers = () => takesFiles(endpoint);
    return { name: 'seaweedfs', endpoint, folder, file, args, stopSignal: 'SIGKILL', dropSignal: 'SIGKILL', answers };
  });
}

async function takesFiles(endpoint: string): Promise<void> {
  const { S3 } = await import('@aws-sdk/client-s3');
  const place = { endpoint, region: 'us-east-1', forcePathStyle: true, defaultsMode: 'standard' } as const;
  const client = new S3({ ...place, credentials: { ...S3_CREDENTIALS }, maxAttempts: 1 });
  const options = { abortSignal: AbortSignal.timeout(10_000) };
  try {
    // It exists after a restart.
    await client.createBucket({ Bucket: S3_BUCKET }, options).catch(() => {});
    await client.putObject({ Bucket: S3_BUCKET, Key: 'ready', Body: 'ready' }, options);
  } finally {
    client.destroy();
  }
}
