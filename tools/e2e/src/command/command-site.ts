import { writeFileSync } from 'node:fs';
import path from 'node:path';
import { type Ended, Launcher, newSite, type Site, TIDEMARK } from '../testing/launcher.ts';

export const MS_MAX = 300_000;

export let site: Site;
export let services: Launcher;
export let writerToken: string;
export let consoleUrl: string;

/** `line` is split at spaces. */
export function begin(line: string, env: NodeJS.ProcessEnv = {}, stdin = ''): Launcher {
  const own = { ...site, env: { ...site.env, ...env } };
  return new Launcher(own, line.split(' '), { ...TIDEMARK, cwd: site.folder, stdin });
}

export const tidemark = (...args: Parameters<typeof begin>) => begin(...args).ended;
export const save = (name: string, text: string) => writeFileSync(path.join(site.folder, name), text);
export const rows = ({ stdout }: Ended) =>
  stdout.split('\n').flatMap((line) => (line === '' ? [] : [JSON.parse(line)]));
export const like = expect.stringMatching;

export async function startServices(): Promise<void> {
  services = begin('start --json', { CONSOLE_LOG_LEVEL: 'of another program' });
  const [line = ''] = await services.says(/.*\n/);
  consoleUrl = JSON.parse(line).urls.console;
}

export const op = (id: string, value = id, target = id) =>
  `{"envelope_version":1,"op_id":"${id}","lamport":9007199254740993,"site":1,"domain":"todo","target_kind":"item",` +
  `"target_id":"${target}","field":"t","op_type":"set","value":${JSON.stringify(value)},"author":"","wall_clock":""}\n`;

/** Runs `tidemark start` with tokens for all tests of a file. */
export function useServices(): void {
  beforeAll(async () => {
    site = await newSite();
    const [admin] = rows(await tidemark('token --json --name ana --tenants * --actions read,write,admin'));
    const [writer] = rows(await tidemark('token --json --name shop --tenants 0'));
    writerToken = writer.token;
    save('tokens.json', JSON.stringify({ tokens: [admin.entry, writer.entry] }));
    save('admin.token', `${admin.token}\r\n`);
    const auth = { TIDEMARK_AUTH: 'tokens', TIDEMARK_TOKENS_FILE: 'tokens.json', TIDEMARK_TOKEN: admin.token };
    Object.assign(site.env, auth, { XDG_CONFIG_HOME: site.folder });
    await startServices();
  });
  afterAll(async () => {
    await services.destroy(site);
    site.remove();
  });
}
