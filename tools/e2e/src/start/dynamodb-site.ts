// Gives each test of the importing file a folder in which to run `npm run start:dynamodb`.
import { mkdirSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { startServices } from '@tidemark/tools-services';
import { skipped } from '@tidemark/tools-services/testing';
import { Launcher, newSite, type Site } from '../testing/launcher.ts';
import { root } from '../testing/root.ts';

/** Each of these would fail the start if the services got it. */
const OWN_SETTINGS = [
  'DYNAMODB_ENDPOINT=http://127.0.0.1:1',
  'NATS_URL=nats://127.0.0.1:1',
  'FOLD_OPS_TABLE=production',
  'RELAY_RETENTION_FILE=missing.json',
];

export let site: Site;
let launcher: Launcher | undefined;
/** The services that a test starts itself. They are stopped after it. */
export const services: Launcher[] = [];
export const inSite = (name: string): string => path.join(site.folder, name);

let absent: string | undefined;

// The command starts servers of its own. These only show whether this machine has them.
beforeAll(async () => {
  const servers = await startServices({ dynamodb: true, nats: true, env: { ...process.env, DYNAMODB_ENDPOINT: '' } });
  absent = [servers.dynamodb, servers.nats].find((server) => server.kind === 'absent')?.reason;
  await servers.stop();
});

export function withServers(title: string, body: () => Promise<void>): void {
  test(title, async () => (absent === undefined ? body() : skipped(title, absent)));
}

beforeEach(async () => {
  site = await newSite();
  mkdirSync(inSite('tmp'));
  writeFileSync(inSite('.env'), OWN_SETTINGS.join('\n'));
});

afterEach(async () => {
  for (const service of services.splice(0)) await service.destroy(site);
  await launcher?.destroy(site);
  launcher = undefined;
  site.remove();
});

export function start(args: string[], variables: string[] = []): Launcher {
  const env = [...OWN_SETTINGS, `TMPDIR=${inSite('tmp')}`, ...variables];
  const command = ['env', ...env, process.execPath, path.join(root, 'tools/launcher/start-dynamodb.mjs')] as const;
  launcher = new Launcher(site, args, { command, cwd: site.folder });
  return launcher;
}
