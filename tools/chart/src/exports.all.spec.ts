import { programTests } from '@tidemark/tools-services/testing';
import { render, renderText } from './render.ts';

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

helmTest('an export has a deadline, and is not retried under --strict', async (helm) => {
  const exports = { a: CALLS, b: { ...CALLS, deadlineSeconds: 1_000_000 } };
  const jobs = (await render(helm.file, { preset: 'dev', exports })).filter(({ kind }) => kind === 'CronJob');
  expect(jobs.map(({ spec }) => spec.jobTemplate.spec)).toMatchObject([
    { activeDeadlineSeconds: 3600, backoffLimit: 0 },
    { activeDeadlineSeconds: 1_000_000, backoffLimit: 0 },
  ]);
});

helmTest("an export gets the options of all pods, but not the services' credentials or data", async (helm) => {
  const authority = { name: 'NODE_EXTRA_CA_CERTS', value: '/ca/ca.pem' };
  const mount = { name: 'ca', mountPath: '/ca' };
  const pod = {
    env: [authority, { name: 'AWS_ACCESS_KEY_ID', value: 'services' }],
    volumes: [{ name: 'ca', configMap: { name: 'ca' } }],
    volumeMounts: [mount, { name: 'data', mountPath: '/more' }],
    annotations: { team: 'billing', mesh: 'on' },
  };
  const exports = { a: { ...CALLS, annotations: { mesh: 'off' } }, b: CALLS };
  const jobs = (await render(helm.file, { preset: 'dev', pod, exports })).filter(({ kind }) => kind === 'CronJob');
  const containers = [{ env: [authority, { name: 'AWS_REGION' }], volumeMounts: [mount] }];
  expect(jobs.map(({ spec }) => spec.jobTemplate.spec.template)).toMatchObject([
    { metadata: { annotations: { team: 'billing', mesh: 'off' } }, spec: { volumes: pod.volumes, containers } },
    { metadata: { annotations: pod.annotations } },
  ]);
});

helmTest('the alerts select the exports of their release', async (helm) => {
  const values = { preset: 'dev', exports: { calls: CALLS }, monitoring: { alerts: true } };
  const text = await renderText(helm.file, values, 'usage');
  for (const part of ['name: usage-export-calls', 'job_name=~"usage-export-.+"', 'cronjob=~"usage-export-.+"'])
    expect(text).toContain(part);
});
