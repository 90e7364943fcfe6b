// The manual's React example and its sign-out, as printed, in Chromium. Several users share one page and one stream.
import { createHmac, randomUUID } from 'node:crypto';
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { connectRelay, writer } from '@tidemark/libs-client/plain';
import { type Service, startGateway } from '@tidemark/tools-services';
import { skipped } from '@tidemark/tools-services/testing';
import { Application, onDemand, type Page, sharedBrowser } from '../testing/application.ts';
import { Deployment } from '../testing/deployment.ts';
import { current } from '../testing/release.ts';
import { root } from '../testing/root.ts';
import { buildServices } from '../testing/service-process.ts';

jest.setTimeout(300_000);

const SECRET = 'the secret of this test, with at least 32 bytes';
const GRANTS = [
  { actions: ['read', 'write'], streams: ['team-{edits}/*'] },
  { actions: ['read'], streams: ['team-{views}/*'] },
];
const EDITOR = { edits: 'acme' };
const VIEWER = { views: 'acme' };
const OUTSIDER = { edits: 'globex' };

const MANUAL = readFileSync(path.join(root, 'docs/protocol/client.md'), 'utf8');
const [, EXAMPLE = ''] = /```jsx\n(.*?)```/s.exec(MANUAL) ?? [];
const [, SIGN_OUT = ''] = /### Signing out.*?```ts\n(.*?)```/s.exec(MANUAL) ?? [];

/** As in a real application, the session changes before React closes the last user's list. */
const MAIN = `
  import { StrictMode } from 'react';
  import { flushSync } from 'react-dom';
  import { createRoot } from 'react-dom/client';
  import { clearLists, escapeClaim } from 'tidemark/client';
  import { Groceries } from './groceries.jsx';

  const root = createRoot(document.querySelector('main'));
  const stream = location.hash.slice(1);
  window.signIn = (session) => {
    window.session = session;
    flushSync(() => root.render(<StrictMode><Groceries stream={stream} userId={session.userId} /></StrictMode>));
  };
  window.signOut = async (userId, confirm) => { ${SIGN_OUT} };`;

const site = new Deployment(null, current);
const withBrowser = sharedBrowser();
let application: Application;
let gateway: Service;
let stream: string;

beforeAll(async () => {
  application = await Application.create();
  await buildPage();
  await buildServices();
  site.set({
    TIDEMARK_DATA: site.path('data'),
    TIDEMARK_AUTH: 'jwt',
    TIDEMARK_JWT_SECRET: SECRET,
    TIDEMARK_TOKENS_FILE: site.write('rules.json', { rules: [{ grants: GRANTS }] }),
  });
  await site.start(['relay', 'fold-worker']);
  // Only $request_uri keeps the %2F in the name of a stream.
  gateway = await startGateway(
    (address) => `
      map $request_uri $route { ~^/[a-z]+(/.*) $1; }
      server {
        listen ${address};
        root "${application.folder}/dist";
        location /relay/ { proxy_pass ${site.urls.relay}$route; }
        location /fold/ { proxy_pass ${site.urls.fold}$route; }
      }`,
  );
});
afterAll(async () => {
  if (gateway?.kind === 'started') await gateway.server.stop();
  application?.remove();
  await site.remove();
});

async function buildPage(): Promise<void> {
  const modules = await onDemand('react', 'react-dom');
  const alias = {
    'tidemark/client': '@tidemark/client',
    react: `${modules}/react`,
    'react-dom': `${modules}/react-dom`,
  };
  application.write('vite.config.js', `export default ${JSON.stringify({ resolve: { alias } })}`);
  application.write('index.html', '<main></main><script type="module" src="/main.jsx"></script>');
  application.write('main.jsx', MAIN);
  application.write('groceries.jsx', EXAMPLE);
  application.write('session.js', 'export const getSession = async () => window.session;');
  await application.run(process.execPath, path.join(await onDemand('vite'), 'vite/bin/vite.js'), 'build');
}

function signToken(sub: string, claims: object): string {
  const parts = [{ alg: 'HS256' }, { sub, exp: Math.floor(Date.now() / 1000) + 900, ...claims }];
  const signed = parts.map((part) => Buffer.from(JSON.stringify(part)).toString('base64url')).join('.');
  return `${signed}.${createHmac('sha256', SECRET).update(signed).digest('base64url')}`;
}

const connectOwner = () => connectRelay({ url: site.urls.relay, token: signToken('owner', EDITOR) });
const signIn = (page: Page, userId: string, claims: object) =>
  page.evaluate(`signIn(${JSON.stringify({ userId, token: signToken(userId, claims) })})`);
const readTitles = (page: Page) => page.evaluate(`[...document.querySelectorAll('button')].map((b) => b.textContent)`);

async function add(title: string): Promise<void> {
  const me = writer({ stream });
  me.set('item', title, 'title', title);
  expect(await me.push(connectOwner())).toMatchObject({ stored: 1 });
}

/** Each test has a new stream with the item Tea. */
function pageTest(title: string, work: (page: Page) => Promise<void>): void {
  test(title, () =>
    withBrowser(title, async (browser) => {
      if (gateway.kind === 'absent') return skipped(title, gateway.reason);
      stream = `team-acme/${randomUUID()}`;
      await add('Tea');
      const page = await (await browser.newContext()).newPage();
      const problems: unknown[] = [];
      page.on('pageerror', (problem) => problems.push(problem));
      await page.goto(`${gateway.endpoint}/#${stream}`);
      await work(page);
      expect(problems).toEqual([]);
    }),
  );
}

async function deleteAsViewer(page: Page, userId: string): Promise<void> {
  await signIn(page, userId, VIEWER);
  await page.click('button:text("Tea")');
  await page.waitForSelector('text=Not synced: status 403');
}

pageTest("a member of another team sees a refusal, and none of the last user's items", async (page) => {
  await signIn(page, 'ann', EDITOR);
  await page.waitForSelector('button');
  await signIn(page, 'bob', OUTSIDER);
  await page.waitForSelector('text=Not synced: status 403');
  expect(await readTitles(page)).toEqual([]);
});

pageTest("a forbidden deletion is not sent with the next user's token", async (page) => {
  await deleteAsViewer(page, 'ann');
  await signIn(page, 'bob', EDITOR);
  await add('Milk');
  await page.waitForSelector('text=Milk');
  const { ops } = await connectOwner().pull(stream);
  expect(ops.map(({ opType }) => opType)).toEqual(['set', 'set']);
  expect(await readTitles(page)).toEqual(['Milk', 'Tea']);
});

for (const [status, claims] of Object.entries({ 401: { exp: 1 }, 403: OUTSIDER }))
  pageTest(`a user who gets a ${status} sees it beside their own copy`, async (page) => {
    await signIn(page, 'ann', EDITOR);
    await page.waitForSelector('button');
    await page.reload();
    await signIn(page, 'ann', claims);
    await page.waitForSelector(`text=Not synced: status ${status}`);
    expect(await readTitles(page)).toEqual(['Tea']);
  });

pageTest('the sign-out of ann removes her data, and leaves the unsent edit of ann.list', async (page) => {
  const readKeys = async () => (await page.evaluate('Object.keys(localStorage).sort()')) as string[];
  await deleteAsViewer(page, 'ann.list');
  const ofOther = await readKeys();
  expect(ofOther).toContainEqual(expect.stringContaining('.op:'));
  await deleteAsViewer(page, 'ann');
  await page.evaluate(`signOut('ann', () => true)`);
  expect(await readKeys()).toEqual([...ofOther, expect.stringMatching(/ann\.signOuts$/)]);
});
