import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { run } from '@tidemark/tools-services';
import { programTests } from '@tidemark/tools-services/testing';
import yaml from 'yaml';
import { type KubernetesObject, kubernetesFolder, objectsOf, render } from './render.ts';

const helmTest = programTests('helm');
const docs = path.join(kubernetesFolder, '../../docs');
const SERVICES = ['tidemark-relay', 'tidemark-ingest', 'tidemark-fold-worker'];

const read = (file: string): string => readFileSync(path.join(docs, file), 'utf8');
const exampleValues = (name: string): object => yaml.parse(read(`examples/deploy/${name}-values.yaml`));
const ofKind = (objects: readonly KubernetesObject[], kind: string): KubernetesObject[] =>
  objects.filter((object) => object.kind === kind);

function named(objects: readonly KubernetesObject[], kind: string, name: string): KubernetesObject {
  const found = ofKind(objects, kind).find((object) => object.metadata.name === name);
  if (found === undefined) throw new Error(`no ${kind} ${name}`);
  return found;
}

const podOf = (objects: readonly KubernetesObject[], name: string) =>
  named(objects, 'Deployment', name).spec.template.spec;

function settingsOf(objects: readonly KubernetesObject[], name: string): Record<string, string> {
  const variables: { name: string; value: string }[] = podOf(objects, name).containers[0].env;
  return Object.fromEntries(variables.map((variable) => [variable.name, variable.value]));
}

function yamlBlocks(page: string): string[] {
  return [...read(`operating/${page}`).matchAll(/^ *```yaml\n([^`]+)```/gm)].map(([, block = '']) => block);
}

for (const name of ['postgres', 'eks']) {
  helmTest(`${name}-values.yaml publishes each service with tokens, and its alerts link to a URL`, async (helm) => {
    const objects = await render(helm.file, exampleValues(name));
    for (const service of SERVICES) {
      expect(settingsOf(objects, service)).toMatchObject({ TIDEMARK_AUTH: 'tokens' });
      expect(read('operating/deploy.md')).toContain(`https://${named(objects, 'Ingress', service).spec.rules[0].host}`);
    }
    const links = JSON.stringify(ofKind(objects, 'PrometheusRule')).match(/(?<="runbook_url":")[^#]+/g);
    expect(new Set(links)).toEqual(new Set(['https://git.example.com/tidemark/docs/operating/alerts.md']));
  });
}

helmTest('the commented lines of postgres-values.yaml give each service the CA of the database', async (helm) => {
  const text = read('examples/deploy/postgres-values.yaml').replaceAll(/^# (?=files:| {2})/gm, '');
  const objects = await render(helm.file, yaml.parse(text));
  for (const service of SERVICES) {
    const settings = settingsOf(objects, service);
    expect(settings).toMatchObject({ TIDEMARK_STORE: 'postgres', DATABASE_URL_FILE: expect.any(String) });
    expect(Object.keys(settings)).toContainEqual(expect.stringMatching(/_PG_CA_FILE$/));
  }
});

helmTest('on EKS, each service runs with the account and the role that the guide creates for it', async (helm) => {
  const objects = await render(helm.file, exampleValues('eks'));
  for (const service of SERVICES) {
    expect(read('operating/deploy.md')).toContain(`\nadd_role ${service} `);
    expect(podOf(objects, service).serviceAccountName).toBe(service);
    expect(named(objects, 'ServiceAccount', service).metadata.annotations).toEqual({
      'eks.amazonaws.com/role-arn': `arn:aws:iam::111122223333:role/${service}`,
    });
  }
});

helmTest('eks-values.yaml and the values in the NATS guide fit the servers of nats.yaml', async (helm) => {
  const servers = objectsOf(read('examples/deploy/nats.yaml'));
  const configuration = named(servers, 'ConfigMap', 'nats').data?.['nats.conf'];
  expect(configuration).toContain('sync_interval: always');
  const [block = ''] = yamlBlocks('nats.md');
  for (const values of [exampleValues('eks'), { preset: 'postgres', ...yaml.parse(block) }]) {
    const settings = settingsOf(await render(helm.file, values), 'tidemark-ingest');
    expect(settings).toMatchObject({
      TIDEMARK_BROKER: 'nats',
      NATS_URL: `tls://nats:${named(servers, 'Service', 'nats').spec.ports[0].port}`,
      TIDEMARK_NATS_REPLICAS: String(named(servers, 'StatefulSet', 'nats').spec.replicas),
    });
    expect(configuration).toContain(`user: ${settings['TIDEMARK_NATS_USER']},`);
  }
});

helmTest('the complete values file of the Kubernetes guide renders, also with each later example', async (helm) => {
  const blocks = yamlBlocks('kubernetes.md').filter((block) => !block.startsWith('# kustomization.yaml'));
  const [complete, ...examples] = blocks.map((block) => yaml.parse(block) as object);
  const objects = await render(helm.file, complete ?? {});
  expect(settingsOf(objects, 'tidemark-relay')).toMatchObject({ TIDEMARK_STORE: 'postgres', TIDEMARK_AUTH: 'tokens' });
  expect(podOf(objects, 'tidemark-relay').containers[0].image).toMatch(/^registry\.example\/team\//);
  expect(named(objects, 'Deployment', 'tidemark-relay').spec.replicas).toBe(3);
  // The tables are deployed with the same file, so that their upgrade keeps the preset.
  for (const page of ['operating/kubernetes.md', 'examples/deploy/helm-upgrade.sh'])
    expect(read(page)).toMatch(/^ *helm .* --values values\.yaml/m);

  expect(examples.length).toBeGreaterThan(0);
  for (const example of examples) {
    const clients = [{ podSelector: {} }];
    const base = { preset: 'postgres', networkPolicy: { clients } };
    expect(ofKind(await render(helm.file, { ...base, ...example }), 'Deployment')).toHaveLength(3);
  }
});

helmTest('helm-upgrade.sh needs the tables, passes each file unchanged, and waits for old pods', async (helm) => {
  const folder = mkdtempSync(path.join(tmpdir(), 'tidemark-deploy-'));
  const write = (file: string, text: string): void => {
    mkdirSync(path.dirname(path.join(folder, file)), { recursive: true });
    writeFileSync(path.join(folder, file), text, { mode: 0o755 });
  };
  try {
    symlinkSync(path.dirname(kubernetesFolder), path.join(folder, 'docker'));
    write('values.yaml', read('examples/deploy/postgres-values.yaml'));
    // Renders what `helm upgrade --install` would send to a cluster.
    write('bin/helm', `#!/bin/sh\nshift 2\nexec '${helm.file}' template "$@"\n`);
    write('bin/kubectl', '#!/bin/sh\necho "$*" > last-call\ncase "$*" in *"get pods"*) echo old-1 old-2; esac\n');
    const env = { ...process.env, PATH: `${path.join(folder, 'bin')}${path.delimiter}${process.env['PATH']}` };
    const args = ['-n', 'shop', '--set', 'pod.replicas=3', '--kube-context=test'];
    const upgrade = () =>
      run('bash', [path.join(docs, 'examples/deploy/helm-upgrade.sh'), ...args], { cwd: folder, env });
    await expect(upgrade()).rejects.toThrow('tables');

    const [tenant, table] = ['{"budget":9007199254740993}', '{"id_field":"call_id"}'];
    write('tables/acme/tenant.json', tenant);
    write('tables/0/tables/calls.json', table);
    const { data } = named(objectsOf(await upgrade()), 'ConfigMap', 'tidemark-tenants');
    expect(data).toEqual({ 'acme.tenant.json': tenant, '0.tables.calls.json': table });
    const lastCall = readFileSync(path.join(folder, 'last-call'), 'utf8');
    expect(lastCall).toMatch(/ -n shop --context=test wait --for delete .* pod old-1 old-2\n$/);
  } finally {
    rmSync(folder, { recursive: true });
  }
});
