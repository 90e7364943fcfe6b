import { programTests } from '@tidemark/tools-services/testing';
import { render } from './render.ts';

const helmTest = programTests('helm');
const CALLS = { table: '-"$(A)', place: 's3://lake/x' };

helmTest(
  'an export is a CronJob with secrets of its own, which reaches only relay, ingest and bucket',
  async (helm) => {
    const secrets = { token: { secret: 'export', key: 'token' }, credentials: 'bucket' };
    const calls = { ...CALLS, ...secrets, endpoint: 'http://minio:9000', args: ['--hold', 'lake'] };
    const objects = await render(helm.file, { preset: 'postgres', exports: { calls } });
    const specOf = (kind: string) =>
      objects.find((one) => one.kind === kind && one.metadata.name === 'tidemark-export-calls')!.spec;
    const { metadata, spec } = specOf('CronJob').jobTemplate.spec.template;
    const urls = [
      '--relay=http://tidemark-relay:8787',
      '--ingest=http://tidemark-ingest:8788',
      '--endpoint=http://minio:9000',
    ];
    expect(spec.containers).toMatchObject([
      {
        image: expect.stringMatching(/^tidemark-relay:/),
        args: ['--hold', 'lake', ...urls, '--', '-"$$(A)', 's3://lake/x'],
        env: [
          { name: 'AWS_REGION' },
          { name: 'TIDEMARK_TOKEN', valueFrom: { secretKeyRef: { name: 'export', key: 'token' } } },
        ],
        envFrom: [{ secretRef: { name: 'bucket' } }],
        securityContext: { readOnlyRootFilesystem: true },
      },
    ]);
    expect(specOf('NetworkPolicy')).toMatchObject({
      podSelector: { matchLabels: metadata.labels },
      egress: [{}, { ports: [{ port: 8787 }, { port: 8788 }] }, { ports: [{ port: 9000 }] }],
    });
  },
);

helmTest('an export needs a bucket, and a token if the services authenticate', async (helm) => {
  const rendered = (preset: string, calls: object) => render(helm.file, { preset, exports: { calls } });
  await expect(rendered('postgres', CALLS)).rejects.toThrow('exports.calls.token');
  await expect(rendered('dev', { ...CALLS, place: 'lake' })).rejects.toThrow('s3://');
  expect((await rendered('dev', CALLS)).map(({ kind }) => kind)).toContain('CronJob');
});
