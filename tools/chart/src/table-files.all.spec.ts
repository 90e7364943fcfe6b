import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { run } from '@tidemark/tools-services';
import { programTests } from '@tidemark/tools-services/testing';
import { type KubernetesObject, PRESETS, kubernetesFolder, objectsOf, render, renderText } from './render.ts';

const helmTest = programTests('helm');
const SENDER = '{"sender":{"format":"stripe","secret":"live"}}';
const TABLES = { tenants: { '0/tables/a.json': SENDER, '0/tables/b.json': SENDER }, senderSecrets: 'signing' };

const hooksIn = (objects: readonly KubernetesObject[]): KubernetesObject[] =>
  objects.filter(({ metadata }) => metadata.annotations?.['helm.sh/hook'] !== undefined);
const podSpecIn = (objects: readonly KubernetesObject[]) => objects.find(({ kind }) => kind === 'Pod')?.spec;
const dataOf = (objects: readonly KubernetesObject[], name: string): Readonly<Record<string, string>> | undefined =>
  objects.find(({ kind, metadata }) => kind === 'ConfigMap' && metadata.name === name)?.data;

for (const preset of PRESETS) {
  helmTest(`with ${preset}, a hook checks a copy of the table files, with placeholders for secrets`, async (helm) => {
    const objects = await render(helm.file, { ...TABLES, preset });
    expect(hooksIn(objects).map(({ kind, metadata }) => [kind, metadata.annotations?.['helm.sh/hook']])).toEqual([
      ['ConfigMap', 'pre-upgrade'],
      ['Pod', 'pre-upgrade'],
    ]);
    const files = dataOf(objects, 'tidemark-tenants');
    expect(dataOf(objects, 'tidemark-check')).toEqual({ ...files, placeholder: expect.any(String) });
    const { containers, volumes } = podSpecIn(objects);
    expect(containers).toMatchObject([{ image: expect.stringMatching(/^tidemark-ingest:/) }]);
    const items = [
      { key: '0.tables.a.json', path: 'tables/0/tables/a.json' },
      { key: 'placeholder', path: 'secrets/live' },
      { key: '0.tables.b.json', path: 'tables/0/tables/b.json' },
    ];
    expect(volumes).toEqual([{ name: 'files', configMap: { name: 'tidemark-check', items } }]);
  });
}

helmTest('skipTableCheck removes the hook and nothing else, and a release without files has none', async (helm) => {
  const values = { ...TABLES, preset: 'postgres' };
  const checked = await render(helm.file, values);
  const others = checked.filter((object) => !hooksIn(checked).includes(object));
  expect(await render(helm.file, { ...values, skipTableCheck: true })).toEqual(others);
  expect(hooksIn(await render(helm.file, { preset: 'postgres' }))).toEqual([]);
  await expect(render(helm.file, { ...values, skipTableCheck: 'false' })).rejects.toThrow('skipTableCheck');
});

helmTest(
  'the hook runs on the nodes of ingest, also beside its pods, and with an account that exists',
  async (helm) => {
    const values = { ...TABLES, preset: 'postgres' };
    expect(podSpecIn(await render(helm.file, values)).serviceAccountName).toBe('default');

    const nodeAffinity = { preferredDuringSchedulingIgnoredDuringExecution: [{ weight: 1, preference: {} }] };
    const podAntiAffinity = { requiredDuringSchedulingIgnoredDuringExecution: [{ topologyKey: 'zone' }] };
    const ingest = {
      nodeSelector: { disk: 'fast' },
      affinity: { nodeAffinity, podAntiAffinity },
      serviceAccount: { create: false, name: 'puller' },
    };
    const spec = podSpecIn(await render(helm.file, { ...values, ingest }));
    expect(spec).toMatchObject({ nodeSelector: { disk: 'fast' }, serviceAccountName: 'puller' });
    expect(spec.affinity).toEqual({ nodeAffinity });
  },
);

helmTest('the hook does without an account of extraObjects, and takes its pull secrets', async (helm) => {
  const imagePullSecrets = [{ name: 'registry' }];
  const extraObjects = [{ apiVersion: 'v1', kind: 'ServiceAccount', metadata: { name: 'shared' }, imagePullSecrets }];
  const pod = { serviceAccount: { create: false, name: 'shared' } };
  const spec = podSpecIn(await render(helm.file, { ...TABLES, pod, extraObjects }));
  expect(spec).toMatchObject({ serviceAccountName: 'default', imagePullSecrets });
});

const WEBHOOK = 'stream: 0.calls, url: https://crm.example/in, secret_file: crm';

helmTest('YAML that Helm may have changed is refused, in each table and webhook', async (helm) => {
  const values = `
    webhookSecrets: signing
    webhooks:
      - { name: a, ${WEBHOOK}, where: { country: [DK, NO, SE] } }
      - { name: b, ${WEBHOOK}, except: [{ code: 010 }] }
      - { name: c, ${WEBHOOK}, from: 9007199254740993 }
      - { name: exact, ${WEBHOOK}, from: 9007199254740991, headers: { x-note: '{"where":1234567890123456789}' } }
    tenants:
      0/tables/a.json: { grants: { customer: { insert: true }, backend: { insert: true } } }
      0/tables/b.json: { totals: { usage: { where: { country: NO } } } }
      0/tables/c.json: { void: [{ where: { account: 1 } }] }
      0/tables/d.json: { schema: { enum: [on] } }
      0/tables/e.json: { totals: { on: {} } }
      0/tables/f.json: { totals: { 010: {} } }
      0/tables/plain.json: { id_field: where, totals: { per_day: { by: [{ every: day }], sum: [total] } } }
      0/tenant.json: { budget: 12345678901234567890123 }`;
  const refusal = await renderText(helm.file, values).catch((error: Error) => error.message);
  expect(refusal.match(/^.*Helm may.*as JSON text after a \|/gm)).toEqual(
    [
      'tenants.0/tables/a.json: Helm may have changed `grants`',
      'tenants.0/tables/b.json: Helm may have changed `where`',
      'tenants.0/tables/c.json: Helm may have changed `void`',
      'tenants.0/tables/d.json: Helm may have changed `schema`',
      'tenants.0/tables/e.json: Helm may have changed a name such as `on` or `010` to `true`',
      'tenants.0/tables/f.json: Helm may have changed a name such as `on` or `010` to `8`',
      'tenants.0/tenant.json: Helm may have rounded a number to 1.2345678901234568e+22',
      'webhooks: in a, Helm may have changed `where`',
      'webhooks: in b, Helm may have changed `except`',
      'webhooks: in c, Helm may have rounded a number to 9007199254740992',
    ].map((start) => expect.stringContaining(start)),
  );
});

helmTest(
  'the text of a table or of the webhooks is deployed as it is, and opens the way to receivers',
  async (helm) => {
    const where = '{"country":["NO",null],"account":1234567890123456789}';
    const table = `{"grants":{"shop":{},"backend":{}},"void":[{"where":${where}}]}`;
    const entry = `{"name":"crm","stream":"0.calls","url":"https://crm.example:8443/in","secret_file":"crm","where":${where}}`;
    const values = `
    webhooks: |
      {"webhooks":[${entry}]}
    tenants:
      0/tables/calls.json: |
        ${table}
`;
    await expect(renderText(helm.file, values)).rejects.toThrow(
      'webhookSecrets: must name the Secret with the key crm',
    );
    const objects = objectsOf(await renderText(helm.file, `${values}    webhookSecrets: signing`));
    expect(dataOf(objects, 'tidemark-webhooks')).toEqual({ 'webhooks.json': `{"webhooks":[${entry}]}\n` });
    expect(dataOf(objects, 'tidemark-tenants')).toEqual({ '0.tables.calls.json': `${table}\n` });
    expect(JSON.stringify(objects.filter(({ kind }) => kind === 'NetworkPolicy'))).toContain('"port":8443');
  },
);

helmTest('a text in webhooks that is no webhooks file is refused', async (helm) => {
  for (const [webhooks, problem] of [
    ['{"webhooks":[],}', /webhooks: a text must be the JSON .*: invalid character/],
    ['[]', /webhooks: a text must be the JSON /],
    ['null', /webhooks: a text must be the JSON /],
    ['{"webhooks":[{"name":"crm"}]}', /webhooks: entry 1 must have a url and a secret_file/],
    ['{"webhooks":[{"url":"https://a","secret_file":"webhook-secrets/a@0.b"}]}', /cannot be a key of webhookSecrets/],
  ] as const)
    await expect(render(helm.file, { webhooks })).rejects.toThrow(problem);
});

helmTest('a table file keeps its characters, and is refused unless it is UTF-8', async (helm) => {
  const folder = mkdtempSync(path.join(tmpdir(), 'tidemark-tables-'));
  const file = path.join(folder, 'calls.json');
  const deploy = (content: Buffer): Promise<string> => {
    writeFileSync(file, content);
    const option = `--set-file=tenants.0/tables/calls\\.json=${file}`;
    return run(helm.file, ['template', 'tidemark', path.join(kubernetesFolder, 'chart'), option]);
  };
  try {
    const text = '\uFEFF{"id_field":"<Zürich> \u{1F600} \uFFFD \u2028 \\u0041"}\r\n';
    const objects = objectsOf(await deploy(Buffer.from(text)));
    expect(dataOf(objects, 'tidemark-tenants')).toEqual({ '0.tables.calls.json': text });
    const latin1 = Buffer.from('{"id_field":"Zürich"}', 'latin1');
    await expect(deploy(latin1)).rejects.toThrow('tenants.0/tables/calls.json: is not valid UTF-8');
  } finally {
    rmSync(folder, { recursive: true });
  }
});
