import { execFile } from 'node:child_process';
import { createHmac } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { promisify } from 'node:util';
import { connectFold, connectRelay, escapeClaim, type TokenSource, writer } from '@tidemark/libs-client/plain';
import { browserTest } from '../testing/application.ts';
import { root } from '../testing/root.ts';
import { buildServices, ServiceProcess } from '../testing/service-process.ts';

jest.setTimeout(180_000);

const SECRET = 'a shared secret of more than 32 bytes';
/** The services accept a token for this long after its `exp`. */
const SKEW_SECS = 30;

const folder = mkdtempSync(path.join(os.tmpdir(), 'tidemark-sign-in-'));
const env = { TIDEMARK_TOKENS_FILE: path.join(folder, 'tokens.json') };
let services: ServiceProcess[] = [];
let relayUrl: string;
let foldUrl: string;

beforeAll(async () => {
  await buildServices();
  const rules = [{ grants: [{ actions: ['read', 'write'], streams: ['u-{sub}'] }] }];
  writeFileSync(env.TIDEMARK_TOKENS_FILE, JSON.stringify({ rules }));
  const auth = { ...env, TIDEMARK_AUTH: 'jwt', TIDEMARK_JWT_SECRET: SECRET };
  const places = { TIDEMARK_DATA: folder, RELAY_ADDR: '127.0.0.1:0', FOLD_ADDR: '127.0.0.1:0' };
  services = (['relay', 'fold-worker'] as const).map((name) => new ServiceProcess(name, { ...auth, ...places }));
  relayUrl = (await services[0]!.listening()).url;
  foldUrl = (await services[1]!.listening()).url;
});

afterAll(async () => {
  await Promise.all(services.map((service) => service.destroy()));
  rmSync(folder, { recursive: true });
});

function jwtOf(sub: string, lifeSecs = 600): string {
  const claims = { sub, exp: Math.ceil(Date.now() / 1000) - SKEW_SECS + lifeSecs };
  const input = [{ alg: 'HS256' }, claims]
    .map((one) => Buffer.from(JSON.stringify(one)).toString('base64url'))
    .join('.');
  return `${input}.${createHmac('sha256', SECRET).update(input).digest('base64url')}`;
}

async function write(sub: string, title: string): Promise<void> {
  const me = writer({ stream: `u-${escapeClaim(sub)}` });
  me.set('item', 'i', 'title', title);
  expect(await me.push(connectRelay({ url: relayUrl, token: jwtOf(sub) }))).toMatchObject({ stored: 1, error: null });
}

test("SEC-1: a user reads the own stream and its documents, and nobody else's", async () => {
  const sub = 'auth0|ann.a';
  const stream = `u-${escapeClaim(sub)}`;
  await write(sub, 'mine');
  const documentFor = (user: string) =>
    connectFold({ url: foldUrl, token: jwtOf(user) }).document(stream, 'item', 'i', { minSeq: 1 });
  expect(await documentFor(sub)).toMatchObject({ fields: { title: 'mine' } });
  for (const other of ['*', 'auth0*', escapeClaim(sub)]) {
    await expect(documentFor(other)).rejects.toMatchObject({ status: 403 });
    await expect(connectRelay({ url: relayUrl, token: jwtOf(other) }).pull(stream)).rejects.toMatchObject({
      status: 403,
    });
  }
});

/** A source whose first token soon expires. `renewed` resolves when a service has refused that one. */
function expiring(sub: string): { readonly token: TokenSource; readonly renewed: Promise<void> } {
  const { promise: renewed, resolve } = Promise.withResolvers<void>();
  let kept = jwtOf(sub, 2);
  const token: TokenSource = ({ refused }) => {
    if (!refused) return kept;
    resolve();
    return (kept = jwtOf(sub));
  };
  return { token, renewed };
}

test('SEC-1: changes and tail go on with a new token when the old one expires', async () => {
  const [ofRelay, ofFold] = [expiring('bob'), expiring('bob')];
  const retry = { attemptsMax: 1 };
  const tail = connectRelay({ url: relayUrl, token: ofRelay.token, retry }).tail('u-bob', 0, { waitSecs: 4 });
  const changes = connectFold({ url: foldUrl, token: ofFold.token, retry }).changes('u-bob', 'item', { waitSecs: 4 });
  const firstDocuments = async () => {
    for await (const { documents } of changes) if (documents.length > 0) return documents;
    return [];
  };
  const later = Promise.all([ofRelay.renewed, ofFold.renewed]).then(() => write('bob', 'later'));
  const [page, documents] = await Promise.all([tail.next(), firstDocuments(), later]);
  expect([page.value?.ops, documents]).toMatchObject([[{ value: '"later"' }], [{ fields: { title: 'later' } }]]);
});

test('SEC-1: a running relay follows tokens that several commands add at once, and one that is revoked', async () => {
  const command = path.join(root, 'tools/launcher/tidemark.mjs');
  const token = (...args: string[]) =>
    promisify(execFile)(process.execPath, [command, 'token', ...args, '--json'], {
      cwd: folder,
      env: { ...process.env, ...env },
    });
  const added = await Promise.all(['a', 'b', 'c'].map((name) => token('add', '--name', name, '--streams', 's')));
  const tokens = added.map(({ stdout }) => (JSON.parse(stdout) as { token: string }).token);
  const statusOf = async (one: string) =>
    (await fetch(`${relayUrl}/streams/s/ops`, { headers: { authorization: `Bearer ${one}` } })).status;
  const reloaded = await services[0]!.logs(({ message, tokens }) => message === 'tokens file reloaded' && tokens === 3);
  expect(await Promise.all(tokens.map(statusOf))).toEqual([200, 200, 200]);
  await token('revoke', 'b');
  await services[0]!.logs(({ tokens, time }) => tokens === 2 && String(time) > String(reloaded.time));
  expect(await Promise.all(tokens.map(statusOf))).toEqual([200, 401, 200]);
  await write('cleo', 'the rules are still there');
});

browserTest(
  "a page's fetch is not offered Basic, for which browsers open a login dialog; the address bar is",
  async (browser) => {
    const page = await (await browser.newContext()).newPage();
    const typed = (await page.goto(`${relayUrl}/v1/caller`)) as { headers(): Record<string, string> };
    expect(typed.headers()['www-authenticate']).toContain('Basic');
    const challengeFor = (headers: object) =>
      page.evaluate(
        `fetch('/v1/caller', ${JSON.stringify({ headers })}).then((a) => a.headers.get('www-authenticate'))`,
      );
    expect(await challengeFor({})).toBe('Bearer realm="tidemark"');
    expect(await challengeFor({ authorization: 'Bearer old' })).toBe('Bearer realm="tidemark", error="invalid_token"');
  },
  180_000,
);
