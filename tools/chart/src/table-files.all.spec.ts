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
      ['ConfigMap', 'pre-upgrade,pre-rollback'],
      ['Pod', 'pre-upgrade,pre-rollback'],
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

/** Each number as it is written, and as Helm would deploy it. */
const ROUNDED = [
  ['1234567890123456789', '1234567890123456800'],
  ['9007199254740993', '9007199254740992'],
  ['-9007199254740993', '-9007199254740992'],
  ['12345678901234567890123', '1.2345678901234568e+22'],
  ['0.1234567890123456789', '0.12345678901234568'],
  ['1234567.123456789012', '1234567.123456789'],
] as const;
const WEBHOOK = 'stream: 0.calls, url: https://crm.example/in, secret_file: crm';

helmTest(
  'a number that Helm may have rounded is refused in a webhook, and in a table written as YAML',
  async (helm) => {
    const written = ROUNDED.map(([number]) => number).join(', ');
    const rounded = ROUNDED.map(([, number]) => number).join(', ');
    const values = `
    webhookSecrets: signing
    webhooks:
      - { name: where, ${WEBHOOK}, where: { account: [${written}] } }
      - { name: except, ${WEBHOOK}, except: [{ account: { gte: 1234567890123456789 } }] }
      - { name: from, ${WEBHOOK}, from: 1234567890123456789 }
    tenants:
      0/tables/totals.json: { totals: { usage: { where: { account: [${written}] } } } }
      0/tables/voids.json: { void: [{ where: { account: 1234567890123456789 } }] }`;
    const refusal = await renderText(helm.file, values).catch((error: Error) => error.message);
    const ownFile = 'supply the whole file in files.RELAY_WEBHOOKS_FILE';
    const asText = 'write the file as JSON text after a |, or pass it with --set-file';
    expect(refusal.match(/^.*rounded.*$/gm)).toEqual([
      `tenants.0/tables/totals.json: Helm may have rounded a number to ${rounded}: ${asText}`,
      `tenants.0/tables/voids.json: Helm may have rounded a number to 1234567890123456800: ${asText}`,
      `webhooks: Helm may have rounded a number of where to ${rounded}: ${ownFile}`,
      `webhooks: Helm may have rounded a number of except to 1234567890123456800: ${ownFile}`,
      `webhooks: Helm may have rounded a number of from to 1234567890123456800: ${ownFile}`,
    ]);
  },
);

helmTest(
  'exact numbers, digits in strings, the numbers of a schema and the text of a file are deployed',
  async (helm) => {
    const numbers = '9007199254740991,-9007199254740991,0.000123456789012345,1.23456789012345e-7';
    const where = String.raw`{"a":[${numbers},null,"1234567890123456789","\"1234567890123456789\\"]}`;
    const text = '{"grants":{"shop":{},"backend":{}},"void":[{"where":{"account":1234567890123456789}}]}';
    const values = `
    webhookSecrets: signing
    webhooks: [{ name: crm, ${WEBHOOK}, where: ${where} }]
    tenants:
      0/tables/exact.json: { void: [{ where: ${where} }] }
      0/tables/schema.json: { schema: { maximum: 9223372036854775807 } }
      0/tables/text.json: |
        ${text}
`;
    const objects = objectsOf(await renderText(helm.file, values));
    expect(dataOf(objects, 'tidemark-webhooks')?.['webhooks.json']).toContain(`"where":${where}`);
    expect(dataOf(objects, 'tidemark-tenants')).toEqual({
      '0.tables.exact.json': `{"void":[{"where":${where}}]}`,
      // This is the same double.
      '0.tables.schema.json': '{"schema":{"maximum":9223372036854776000}}',
      '0.tables.text.json': `${text}\n`,
    });
  },
);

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
