import { createHash } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { connectEmbeddedBroker } from '@tidemark/broker/embedded';
import { systemClock, systemRandom, systemSleeper } from '@tidemark/service-kit';
import { serverTests } from '@tidemark/tools-services/testing';
import { type Browser, type Page, browserTest, withBrowser } from '../testing/application.ts';
import { dynamodbFoldEnv } from '../testing/fold-tables.ts';
import { Launcher, type ServiceName, newSite } from '../testing/launcher.ts';
import { burnSeq } from '../testing/relay-dynamodb.ts';
import { ServiceProcess, buildServices } from '../testing/service-process.ts';

const MS_MAX = 300_000;
const HOSTILE = `<img src=x onerror=window.ran=1></td><script>window.ran=1</script>/../%2F?#'&amp;`;
const ODD = encodeURIComponent(HOSTILE);
const OP = {
  envelope_version: 1,
  lamport: 1,
  site: 1,
  target_kind: HOSTILE,
  target_id: '..',
  field: HOSTILE,
  author: HOSTILE,
  wall_clock: '',
};
const GRANTS = {
  admin: { actions: ['read', 'write', 'admin'], streams: '*' },
  observer: { actions: ['observe'], streams: '*' },
  reader: { actions: ['read'], streams: ['0.*'] },
};

/** Parks each op with its value as the reason. One of the type `twice` is folded at the second attempt. */
const REDUCERS = `const seen = new Set();
export default { reducers: [{ domain: 'picky', revision: 0, kinds: ['picked'], reduce({ seq, op }) {
  const isRetry = seen.has(op.opId);
  seen.add(op.opId);
  if (!isRetry || op.opType !== 'twice') return { kind: 'refused', reason: op.value };
  const cell = { kind: 'picked', id: 'one', field: 'done', shape: 'register', member: '' };
  return { kind: 'folded', changes: [{ ...cell, effect: 'register', value: 'true', rule: 'higher', version: { rank: 0n, lamport: 1n, site: 1n, seq } }] };
} }] };`;

const folder = mkdtempSync(path.join(os.tmpdir(), 'tidemark-console-'));
const running = new Map<string, ServiceProcess>();
const problems: unknown[] = [];
let relay: string, ingest: string, fold: string, home: string;

async function start(name: ServiceName | 'console', env: NodeJS.ProcessEnv): Promise<string> {
  const shared = {
    TIDEMARK_DATA: folder,
    TIDEMARK_AUTH: 'tokens',
    TIDEMARK_TOKENS_FILE: path.join(folder, 'tokens.json'),
  };
  await running.get(name)?.destroy();
  const service = new ServiceProcess(name, { ...shared, ...env });
  running.set(name, service);
  return (await service.listening()).url;
}

async function ask(url: string, body?: object): Promise<Record<string, unknown>> {
  const headers = { authorization: 'Bearer admin', 'content-type': 'application/json' };
  const answer = await fetch(url, { headers, ...(body && { method: 'POST', body: JSON.stringify(body) }) });
  if (!answer.ok) throw new Error(`${url}: ${await answer.text()}`);
  return (await answer.json()) as Record<string, unknown>;
}

/** Posts a thousand orders, or some of them again. */
const post = (length: number) =>
  ask(
    `${ingest}/v1/ingest?table=events`,
    Array.from({ length }, (_, i) => ({ event_id: `order-${i + 1}` })),
  );

async function fill(): Promise<void> {
  await post(1000);
  const ops = [
    { domain: 'plain', op_type: 'set', value: `{"n":9007199254740993,"x":1.10,"__proto__":"${HOSTILE}\u202e"}` },
    ...['twice', 'never', 'never'].map((type) => ({ domain: 'picky', op_type: type, value: HOSTILE })),
  ];
  await ask(`${relay}/streams/${ODD}/ops`, { ops: ops.map((op, i) => ({ ...OP, ...op, op_id: `op-${i}` })) });
  const broker = await connectEmbeddedBroker({
    folder: path.join(folder, 'queue'),
    clock: systemClock,
    sleeper: systemSleeper,
    random: systemRandom,
  });
  await broker.openQueue('0', 1n << 30n);
  for (const table of [HOSTILE, 'events']) await broker.publish({ tenant: '0', table }, Buffer.from(HOSTILE));
  await broker.close();
  await ask(`${relay}/v1/intake?wait=55`);
  await ask(`${fold}/v1/streams/0.events/watermark?min_seq=1000&wait=55`);
  await ask(`${fold}/v1/streams/${ODD}/watermark?min_seq=4&wait=55`);
}

beforeAll(async () => {
  await buildServices();
  const tokens = Object.entries(GRANTS).map(([name, grant]) => ({
    name,
    hash: `sha256:${createHash('sha256').update(name).digest('hex')}`,
    grants: [grant],
  }));
  writeFileSync(path.join(folder, 'tokens.json'), JSON.stringify({ tokens }));
  writeFileSync(path.join(folder, 'reducers.mjs'), REDUCERS);
  const any = '127.0.0.1:0';
  [relay, ingest, fold] = await Promise.all([
    start('relay', { RELAY_ADDR: any, RELAY_INTAKE: 'on' }),
    start('ingest', { INGEST_ADDR: any }),
    start('fold-worker', { FOLD_ADDR: any, FOLD_REDUCERS: path.join(folder, 'reducers.mjs') }),
  ]);
  const urls = { CONSOLE_RELAY_URL: relay, CONSOLE_INGEST_URL: ingest, CONSOLE_FOLD_URL: fold };
  home = `${await start('console', { ...urls, CONSOLE_ADDR: any, CONSOLE_PATH: '/ops/tidemark' })}/ops/tidemark/`;
  await fill();
}, MS_MAX);
afterEach(() => expect(problems.splice(0)).toEqual([]));
afterAll(async () => {
  await Promise.all([...running.values()].map((service) => service.destroy()));
  rmSync(folder, { recursive: true });
});

async function open(browser: Browser, token: string | null, address: string, options = {}): Promise<Page> {
  const page = await (await browser.newContext({ reducedMotion: 'reduce', ...options })).newPage();
  page.setDefaultTimeout(60_000);
  page.on('pageerror', (problem) => problems.push(problem));
  await page.goto(new URL(address, home).href);
  if (token === null) return page;
  await page.fill('[name=token]', token);
  await page.press('[name=token]', 'Enter');
  await page.waitForSelector('.top, [role=alert]');
  return page;
}

const shows = (page: Page, selector: string, text: string) =>
  page.waitForSelector(`${selector}:has-text(${JSON.stringify(text)})`);

async function showsFacts(page: Page, facts: Record<string, number | string>): Promise<void> {
  for (const [name, value] of Object.entries(facts))
    await page.waitForSelector(`[data-fact="${name}"] >> text="${value.toLocaleString('en-US')}"`);
}

browserTest(
  'the numbers on the page are those of the services, and follow them',
  async (browser) => {
    const page = await open(browser, 'observer', '#/');
    const { streams } = (await ask(`${relay}/v1/streams`)) as { streams: { head: number }[] };
    const ops = streams.reduce((sum, { head }) => sum + head, 0);
    expect(ops).toBe(1004);
    await showsFacts(page, { Ingest: 1000, Queue: 0, Log: ops, Documents: ops, Streams: streams.length, Lag: 0 });
    await showsFacts(page, { Duplicates: 0, 'Dead letters': 2, 'Parked ops': 3 });
    const { duplicates } = await post(250);
    await showsFacts(page, { Ingest: 1000, Duplicates: Number(duplicates), 'Dedupe hit rate': '20%' });
    await page.waitForSelector('[aria-label="Folded through 1000 of 1000, 0 holes"]');
    expect((await ask(`${relay}/v1/stats`)).counters).toMatchObject({ dead_letters: 2, pushes: 1 });
    expect((await ask(`${fold}/v1/stats`)).counters).toEqual({ folded: 1001, not_folded: 0, parked: 3 });
  },
  MS_MAX,
);

browserTest(
  'ops and documents are found, and their addresses open them for somebody else',
  async (browser) => {
    const page = await open(browser, 'reader', '#/streams/0.events');
    await page.click('text=Next page');
    await shows(page, 'tbody tr:first-child', '950events/order-950');
    await page.keyboard.press('/');
    await page.keyboard.type('ORDER-17"\n');
    await shows(page, 'footer', '1 found in 1,000 searched');
    await page.click('a:has-text("events/order-17")');
    const other = await open(browser, 'admin', page.url());
    await shows(other, 'pre', '"event_id": "order-17"');
    await other.click('td a');
    await shows(other, 'pre', '"target_id": "order-17"');
    expect(other.url()).toBe(`${home}#/streams/0.events/ops/17`);
    await other.click('text="Documents"');
    await other.fill('[name=q]', 'order-99');
    await other.press('[name=q]', 'Enter');
    await shows(other, 'footer', '11 found in 1,000 searched');
  },
  MS_MAX,
);

browserTest(
  'every view shows hostile strings as text, and fits into 400 px',
  async (browser) => {
    const page = await open(browser, 'admin', '#/shards', {
      viewport: { width: 400, height: 800 },
      colorScheme: 'dark',
    });
    const views = [
      ['shards', 'p', 'no shards'],
      ['', '.pair ~ .card td', HOSTILE],
      ['queues', 'td', 'GiB'],
      ['streams?q=script', 'td', HOSTILE],
      [`streams/${ODD}/ops`, 'code', `${HOSTILE}\\u202e`],
      [`streams/${ODD}/ops/2`, 'pre', HOSTILE],
      [`streams/${ODD}/documents`, 'code', HOSTILE],
      [`streams/${ODD}/documents/${ODD}/..`, 'pre', `"n": 9007199254740993, "x": 1.10, "__proto__": "${HOSTILE}`],
      ['parked', '[data-label=Reason]', HOSTILE],
      ['dead-letters/0/1', 'pre', HOSTILE],
      [`streams/a/ops/${ODD}`, '[role=alert]', `${HOSTILE} is not a seq`],
      ['%E0', 'h1', 'No such view'],
    ] as const;
    for (const [address, selector, text] of views) {
      await page.goto(`${home}#/${address}`);
      await shows(page, selector, text);
      const state =
        '[window.ran, document.querySelector("main img, main script"), document.documentElement.scrollWidth]';
      expect([address, await page.evaluate(state)]).toEqual([address, [undefined, null, 400]]);
    }
    const background = () => page.evaluate('getComputedStyle(document.body).backgroundColor');
    const dark = await background();
    await page.click('[aria-label="Light or dark"]');
    expect(await background()).not.toBe(dark);
  },
  MS_MAX,
);

browserTest(
  'SEC-1: the page offers, and the services allow, only what the token may do',
  async (browser) => {
    await shows(await open(browser, 'wrong', '#/'), '[role=alert]', 'The token is not valid');
    const page = await open(browser, 'observer', '#/dead-letters');
    await shows(page, 'td', HOSTILE);
    expect(await page.evaluate('document.querySelector("td button")')).toBeNull();
    await page.goto(`${home}#/streams/0.events/ops/1`);
    await shows(page, 'p', 'Your token does not allow this');
    const headers = { authorization: 'Bearer observer', 'tidemark-console': '1' };
    expect((await fetch(`${home}api/relay?path=/v1/dead-letters/0/1`, { method: 'DELETE', headers })).status).toBe(403);
    await page.click('text=Sign out');
    await page.waitForSelector('[name=token]');
  },
  MS_MAX,
);

/** With the keyboard alone. */
async function confirm(page: Page, button: string, result: string): Promise<void> {
  await page.press(`[aria-label^="${button}"]`, 'Enter');
  await shows(page, 'dialog :focus', 'Cancel');
  for (const key of ['Tab', 'Enter']) await page.keyboard.press(key);
  await shows(page, 'dialog', result);
  await page.keyboard.press('Enter');
  await page.waitForSelector('dialog', { state: 'detached' });
}

browserTest(
  'FLD-6, BRK-5: parked ops and dead letters are retried and dropped, but only after a confirmation',
  async (browser) => {
    const page = await open(browser, 'admin', '#/parked');
    await page.click('[aria-label^="Drop op 4"]');
    await page.press('dialog :focus', 'Escape');
    await page.waitForSelector('dialog', { state: 'detached' });
    await confirm(page, 'Retry op 2', 'Op 2 is folded.');
    expect((await ask(`${fold}/v1/streams/${ODD}/documents/picked/one`)).fields).toEqual({ done: true });
    await confirm(page, 'Retry op 3', `Parked again: ${HOSTILE}`);
    await confirm(page, 'Drop op 3', 'Op 3 is dropped.');
    await page.waitForSelector('[aria-label^="Drop op 3"]', { state: 'detached' });
    expect((await ask(`${fold}/v1/streams/${ODD}/parked`)).parked).toMatchObject([{ seq: 4 }]);
    await page.click('text="Dead letters"');
    await confirm(page, 'Retry dead letter 1', 'Not done: ');
    await confirm(page, 'Drop dead letter 1', 'Dead letter 1 is dropped.');
    expect((await ask(`${relay}/v1/dead-letters/0`)).dead_letters).toMatchObject([{ id: 2 }]);
  },
  MS_MAX,
);

browserTest(
  'a service that is down is named, and its numbers are withdrawn until it is back',
  async (browser) => {
    const page = await open(browser, 'observer', '#/');
    await showsFacts(page, { Ingest: 1000 });
    await running.get('ingest')?.destroy();
    await shows(page, '[aria-label=Problems]', 'cannot reach ingest');
    await showsFacts(page, { Ingest: '–', Log: 1004 });
    await start('ingest', { INGEST_ADDR: new URL(ingest).host });
    await showsFacts(page, { Ingest: 0 });
    expect((await running.get('console')?.stop())?.code).toBe(0);
    await shows(page, '[role=alert]', 'the console does not answer');
  },
  MS_MAX,
);

browserTest(
  'after the demo, npm start serves a console that shows its counts, and rates while events flow',
  async (browser) => {
    const site = await newSite();
    const demo = await new Launcher(site, ['--demo']).ended;
    const launcher = new Launcher(site);
    try {
      const folded = Number(/^folded +(\d+)/m.exec(demo.stdout)?.[1]);
      expect(folded).toBeGreaterThan(0);
      const [, url = ''] = await launcher.says(/^console +(\S+)\n/m);
      const page = await open(browser, null, url);
      await showsFacts(page, { Log: folded, Documents: folded, Queue: 0, Lag: 0 });
      let posted = 0;
      while ((await page.evaluate('document.querySelectorAll(".flow.moving").length')) !== 3)
        await ask(`${site.urls.ingest}/v1/ingest?table=events`, { event_id: `more-${++posted}` });
      await showsFacts(page, { Ingest: posted, Log: folded + posted, Documents: folded + posted });
    } finally {
      await launcher.destroy(site);
      site.remove();
    }
  },
  MS_MAX,
);

const ON_DYNAMODB = 'on DynamoDB a hole is drawn, the ops around it have their seqs, and the shard has its worker';
serverTests('dynamodb')(
  ON_DYNAMODB,
  ({ endpoint }) =>
    withBrowser(ON_DYNAMODB, async (browser) => {
      const env = await dynamodbFoldEnv(endpoint);
      const [log, worker] = await Promise.all([
        start('relay', { ...env, RELAY_ADDR: '127.0.0.1:0' }),
        start('fold-worker', { ...env, FOLD_ADDR: '127.0.0.1:0', FOLD_ADD_ERA_GRACE_SECS: '3600' }),
      ]);
      const push = (...seqs: number[]) =>
        ask(`${log}/streams/torn/ops`, {
          ops: seqs.map((seq) => ({ ...OP, op_id: `${seq}`, op_type: 'set', value: `${seq}` })),
        });
      await push(1, 2, 3);
      await burnSeq(endpoint, env.RELAY_DYNAMODB_TABLE, 'torn');
      await push(5, 6);
      const urls = { CONSOLE_RELAY_URL: log, CONSOLE_INGEST_URL: ingest, CONSOLE_FOLD_URL: worker };
      const page = await open(
        browser,
        'admin',
        `${await start('console', { ...urls, CONSOLE_ADDR: '127.0.0.1:0' })}#/streams`,
      );
      await page.waitForSelector('[title="Folded: 1 to 3"] + [title="Hole: 4 to 4"] + [title="Folded ahead: 5 to 6"]');
      await page.click('text="torn"');
      await showsFacts(page, { Watermark: 3, Head: 6, Lag: 1, Holes: 4 });
      await page.waitForSelector('td code');
      for (const column of ['Seq', 'Value'])
        expect(
          await page.evaluate(
            `[...document.querySelectorAll('[data-label=${column}]')].map((td) => td.textContent).join()`,
          ),
        ).toBe('6,5,3,2,1');
      await page.click('text="Shards"');
      await shows(page, '.badge', '1 worker');
    }),
  MS_MAX,
);
