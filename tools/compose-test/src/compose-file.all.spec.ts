import { readFileSync } from 'node:fs';
import path from 'node:path';
import { type ComposeModel, ServerAbsent, composeCommand, composeViolations, run } from '@tidemark/tools-services';
import { skipped } from '@tidemark/tools-services/testing';
import type { Stores } from './arguments.ts';
import { apps, imageOf, releasedImageOf, root } from './images.ts';
import { RELEASED_FILE, composeFiles } from './system.ts';

interface Composed extends ComposeModel {
  readonly services: Readonly<Record<string, ComposedService>>;
}

type ComposedService = ComposeModel['services'][string] & {
  readonly image?: string;
  readonly restart?: string;
};

/** Returns null if Compose cannot be had here, and CI is not set. */
async function composed(stores: Stores, ...more: string[]): Promise<Composed | null> {
  try {
    const [program, ...words] = await composeCommand();
    const model = await run(program, [...words, ...composeFiles(stores), ...more, 'config', '--format', 'json']);
    return JSON.parse(model) as Composed;
  } catch (error) {
    if (!(error instanceof ServerAbsent) || process.env['CI']) throw error;
    skipped('the compose files of the test', error.message);
    return null;
  }
}

describe.each<Stores>(['mixed', 'postgres'])('the system with stores: %s', (stores) => {
  let model: Composed | null;

  // A skip counts only for the test during which it is reported.
  beforeEach(async () => {
    model ??= await composed(stores);
  }, 180_000);

  test('SEC-3: the tested containers are as confined as those of the compose file', () => {
    if (model !== null) expect(composeViolations(model)).toEqual([]);
  });

  test('each app has two replicas of its own image on free ports, which share no file that they write and stay away once killed', () => {
    const services = model?.services;
    if (services === undefined) return;
    for (const app of apps) {
      const { image, restart, deploy, volumes = [], ports = [] } = services[app] ?? {};
      expect({
        app,
        image,
        restart,
        replicas: deploy?.replicas,
        written: volumes.filter(({ read_only }) => read_only !== true),
        ports: ports.map(({ published }) => published),
      }).toEqual({
        app,
        image: imageOf(app),
        restart: 'no',
        replicas: 2,
        written: [],
        ports: [undefined],
      });
    }
  });

  test('with --release each app begins with one replica, which differs only in its image', async () => {
    const released = await composed(stores, '-f', RELEASED_FILE);
    if (model === null || released === null) return;
    for (const app of apps) {
      const { deploy, ...others } = model.services[app]!;
      expect(released.services[app]).toEqual({
        ...others,
        image: releasedImageOf(app),
        deploy: { ...deploy, replicas: 1 },
      });
    }
  });

  test('OPS-2: every setting that an app is given is one that it declares', () => {
    for (const app of apps) {
      const declared = [
        'libs/service-kit/settings/shared-settings.ts',
        'libs/service-kit/auth/settings.ts',
        'libs/service-kit/settings/broker-settings.ts',
        'libs/service-kit/settings/store-settings.ts',
        'libs/service-kit/settings/tables-settings.ts',
        `libs/stores/settings/${app}.ts`,
        `apps/${app}/src/config.ts`,
      ].map((file) => readFileSync(path.join(root, file), 'utf8'));
      const given = Object.keys(model?.services[app]?.environment ?? {});
      const unknown = given.filter(
        (name) => /^(TIDEMARK|RELAY|INGEST|FOLD)_/.test(name) && !declared.join().includes(`${name}:`),
      );
      expect({ app, unknown }).toEqual({ app, unknown: [] });
    }
  });
});
