import { existsSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { ServerAbsent } from './absent.ts';
import { composeViolations, type ComposeModel, type ComposeService } from './compose-rules.ts';
import { composeCommand } from './compose.ts';
import { natsProgram } from './nats.ts';
import { run } from './programs.ts';
import { skipped } from './testing.ts';

const root = path.join(import.meta.dirname, '../../..');
const docker = (name: string) => path.join(root, 'docker', name);
const text = (name: string) => readFileSync(docker(name), 'utf8');

/** Runs a check with a program that may be missing; then says so, and fails where CI is set. */
async function unlessAbsent(title: string, check: () => Promise<void>): Promise<void> {
  try {
    await check();
  } catch (error) {
    if (!(error instanceof ServerAbsent) || process.env['CI']) throw error;
    skipped(title, error.message);
  }
}

async function composed(file: string): Promise<ComposeModel> {
  const [program, ...words] = await composeCommand();
  return JSON.parse(await run(program, [...words, '-f', docker(file), 'config', '--format', 'json'])) as ComposeModel;
}

const sound: ComposeService = {
  build: {},
  user: 'node',
  read_only: true,
  cap_drop: ['ALL'],
  security_opt: ['no-new-privileges:true'],
  healthcheck: { test: ['CMD', 'node', 'healthcheck.mjs'] },
  ports: [{ host_ip: '127.0.0.1', published: '8787' }],
};

test.each<[string, ComposeService]>([
  ['has no health check', { ...sound, healthcheck: {} }],
  ['may gain privileges', { ...sound, security_opt: [] }],
  ['publishes a port beyond loopback', { ...sound, ports: [{ published: '8787' }] }],
  ['runs as root', { ...sound, user: 'root' }],
  ['may write its root file system', { ...sound, read_only: false }],
  ['keeps capabilities', { ...sound, cap_drop: [] }],
])('SEC-3: the compose rules find an app that %s', (says, service) => {
  expect(composeViolations({ services: { relay: sound } })).toEqual([]);
  expect(composeViolations({ services: { relay: service } })).toEqual([`relay ${says}`]);
});

test('SEC-3: the apps of the compose file run as non-root, read-only and without capabilities', async () => {
  await unlessAbsent('compose.yaml', async () => {
    const model = await composed('compose.yaml');
    expect(composeViolations(model)).toEqual([]);
    expect(Object.keys(model.services).sort()).toEqual(
      ['dynamodb', 'fold-worker', 'ingest', 'nats', 'postgres', 'relay'].sort(),
    );
  });
}, 180_000);

test('the compose file of the backing parts has those of the full one, published on loopback', async () => {
  await unlessAbsent('compose.dev.yaml', async () => {
    const model = await composed('compose.dev.yaml');
    expect(composeViolations(model)).toEqual([]);
    expect(Object.keys(model.services).sort()).toEqual(['dynamodb', 'nats', 'postgres']);
  });
}, 180_000);

test('SEC-3: compose.postgres.yaml runs two confined replicas of each app, which share one Postgres and write no file', async () => {
  await unlessAbsent('compose.postgres.yaml', async () => {
    const model = await composed('compose.postgres.yaml');
    expect(composeViolations(model)).toEqual([]);
    const { postgres, ...apps } = model.services;
    expect(postgres?.environment).toHaveProperty('POSTGRES_DB', 'tidemark');
    expect(Object.keys(apps).sort()).toEqual(['fold-worker', 'ingest', 'relay']);
    for (const { deploy, volumes = [] } of Object.values(apps)) {
      expect(deploy?.replicas).toBe(2);
      expect(volumes.filter(({ read_only }) => read_only !== true)).toEqual([]);
    }
  });
}, 180_000);

test('SEC-3: compose.dynamodb.yaml runs confined apps, with a queue that is lost together with the log', async () => {
  await unlessAbsent('compose.dynamodb.yaml', async () => {
    const model = await composed('compose.dynamodb.yaml');
    expect(composeViolations(model)).toEqual([]);
    expect(model.services['nats']?.volumes?.filter(({ target }) => target === '/data')).toMatchObject([
      { type: 'tmpfs' },
    ]);
  });
}, 180_000);

test.each(['compose.yaml', 'compose.postgres.yaml', 'compose.dynamodb.yaml'])(
  'OPS-2: every setting that %s gives to an app is one that the app declares, and two apps share the tables',
  async (file) => {
    await unlessAbsent(file, async () => {
      const { services } = await composed(file);
      const ours = /^(TIDEMARK|RELAY|INGEST|FOLD)_/;
      for (const app of ['relay', 'ingest', 'fold-worker']) {
        const declared = [
          'libs/service-kit/settings/shared-settings.ts',
          'libs/service-kit/auth/settings.ts',
          'libs/service-kit/settings/broker-settings.ts',
          'libs/service-kit/settings/store-settings.ts',
          'libs/service-kit/settings/tables-settings.ts',
          `libs/stores/settings/${app}.ts`,
          `apps/${app}/src/config.ts`,
        ]
          .map((file) => readFileSync(path.join(root, file), 'utf8'))
          .join();
        const given = Object.keys(services[app]?.environment ?? {}).filter((name) => ours.test(name));
        expect({ app, unknown: given.filter((name) => !declared.includes(`${name}:`)) }).toEqual({ app, unknown: [] });
      }
      const tables = { source: docker('settings'), target: '/settings', read_only: true };
      for (const app of ['ingest', 'fold-worker'])
        expect(services[app]).toMatchObject({
          environment: { TIDEMARK_TABLES_DIR: tables.target },
          volumes: expect.arrayContaining([expect.objectContaining(tables)]),
        });
    });
  },
  180_000,
);

test('SEC-3: the image ends as a numbered user, without a shell, and writes below its volume alone', () => {
  const stages = text('Dockerfile').split(/^FROM /m);
  const last = stages.at(-1) ?? '';
  expect(last.match(/^USER .*$/gm)).toEqual(['USER 1000']);
  expect(last).toMatch(/^scratch\n/);
  expect(last).not.toMatch(/^RUN /m);
  expect(last).toMatch(/^VOLUME \/data$/m);
  expect(last).toMatch(/^HEALTHCHECK /m);
  expect(last).toMatch(/^STOPSIGNAL SIGTERM$/m);
});

test('the image starts a service with the flags that everything else starts it with', () => {
  const flags = JSON.parse(readFileSync(path.join(root, 'tools/launcher/node-flags.json'), 'utf8')) as string[];
  const [, command] =
    /^CMD (.*)$/m.exec(
      text('Dockerfile')
        .split(/^FROM /m)
        .at(-1) ?? '',
    ) ?? [];
  expect(JSON.parse(command as string)).toEqual(['node', ...flags, 'main.js']);
  expect(readFileSync(path.join(root, 'docs/operating/running.md'), 'utf8')).toContain(
    `node ${flags.join(' ')} main.js`,
  );
});

test('building needs no other registry than that of its base images', () => {
  // A `# syntax=` line pulls a build front end from a registry before the first step.
  expect(text('Dockerfile')).not.toMatch(/^#\s*syntax\s*=/m);
  const stages = [...text('Dockerfile').matchAll(/^FROM (?:--platform=\S+ )?(\S+)(?: AS (\S+))?/gm)];
  const own = new Set(stages.map(([, , name]) => name));
  const bases = stages.map(([, image]) => image).filter((image) => !own.has(image));
  // The images have the major version of Node that the tests run on.
  const node = bases[0]!;
  expect(node).toMatch(
    new RegExp(`^node:${readFileSync(path.join(root, '.nvmrc'), 'utf8').trim()}\\.\\d+\\.\\d+-bookworm$`),
  );
  expect(new Set(bases)).toEqual(new Set([node, '$RUNTIME', 'scratch']));
  expect(text('Dockerfile')).toContain(`\nARG RUNTIME=${node}-slim\n`);
  expect(existsSync(path.join(root, '.dockerignore'))).toBe(true);
});

test('every image that is pulled has a tag with its whole version', async () => {
  const files = ['*compose*.yaml', 'tools/kubernetes-test/backing', '.github/workflows'];
  const lines = await run('git', ['grep', '-hE', '^ +image: [a-z]', '--', ...files], { cwd: root });
  const pulled = lines.match(/(?<=image: )(?!tidemark-)\S+/g) ?? [];
  expect(pulled.length).toBeGreaterThan(3);
  expect(pulled.filter((image) => !/^postgres:\d+\.\d+|:\d+\.\d+\.\d+/.test(image))).toEqual([]);
});

test('an image for another platform is built without an emulator', () => {
  const stages = text('Dockerfile').split(/^FROM /m);
  for (const stage of stages.filter((one) => /^RUN /m.test(one)))
    expect(stage).toMatch(/^(--platform=\$BUILDPLATFORM|deps) /);
});

test('an image takes no file mode from the checkout, whose umask may be strict', () => {
  const lastStage = text('Dockerfile')
    .split(/^FROM /m)
    .at(-1);
  expect(lastStage).not.toMatch(/^COPY (?!--from=|--chmod=)/m);
});

test('the health checks of the servers bypass a proxy', async () => {
  await unlessAbsent('compose.dynamodb.yaml', async () => {
    const { services } = await composed('compose.dynamodb.yaml');
    expect(services.nats?.healthcheck?.test?.join(' ')).toContain('wget -Y off');
    expect(services.dynamodb?.healthcheck?.test?.join(' ')).toContain('--noproxy 127.0.0.1');
  });
}, 180_000);

test('BRK-4: the single NATS server of the compose file syncs every acked publish', async () => {
  expect(text('nats-server.conf')).toMatch(/^ {2}sync_interval: always$/m);
  await unlessAbsent('nats-server.conf', async () => {
    const { file } = await natsProgram(process.env);
    await run(file, ['-t', '--config', docker('nats-server.conf')]);
  });
}, 180_000);
