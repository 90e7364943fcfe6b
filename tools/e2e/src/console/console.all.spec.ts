import { createHash } from 'node:crypto';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { connectEmbeddedBroker } from '@tidemark/broker/embedded';
import { systemClock, systemRandom, systemSleeper } from '@tidemark/service-kit';
import { serverTests } from '@tidemark/tools-services/testing';
import { type Browser, type Page, sharedBrowser } from '../testing/application.ts';
import { dynamodbFoldEnv } from '../testing/fold-tables.ts';
import { ask } from '../testing/http.ts';
import { Launcher, type ServiceName, newSite } from '../testing/launcher.ts';
import { operatorCommand } from '../testing/operator-command.ts';
import { type RefusingReceiver, startRefusingReceiver } from '../testing/refusing-receiver.ts';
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
  writer: { actions: ['write'], streams: ['0.*'] },
  reader: { actions: ['read'], streams: ['0.*'] },
};

const TABLES = {
  events: { id_field: 'event_id' },
  rides: {
    id_field: 'no',
    sender: { format: 'json' },
    schema: { type: 'object', required: ['fare'], properties: { no: { type: 'integer' }, fare: { type: 'number' } } },
    totals: {
      per_customer: { by: ['customer'], sum: ['fare', 'tip'] },
      per_day: { by: [{ field: 'at', every: 'day', zone: 'Europe/Berlin' }, 'customer'], sum: ['fare'] },
    },
  },
};
const STOPS = Array.from({ length: 250 }, (_, i) => i);
const RIDES = `[
  {"no":1,"customer":"Bo","fare":0.10,"at":"2026-03-01T12:00:00Z","pay":{"by":"card"},"stops":[${STOPS.join()}]},
  {"no":2,"customer":"Bo","fare":0.2,"at":"2026-03-01T23:30:00Z","tip":"much"},
  {"no":3,"customer":${JSON.stringify(HOSTILE)},"fare":9007199254740993,"at":"2026-03-02T12:00:00Z"}]`;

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
const withBrowser = sharedBrowser();
const browserTest = (title: string, work: (browser: Browser) => Promise<void>) =>
  test(title, () => withBrowser(title, work), MS_MAX);
let receiver: RefusingReceiver;
let relay: string, ingest: string, fold: string, home: string;

async function start(name: ServiceName | 'console', env: NodeJS.ProcessEnv): Promise<string> {
  const shared = {
    TIDEMARK_DATA: folder,
    TIDEMARK_TABLES_DIR: path.join(folder, 'tables'),
    TIDEMARK_AUTH: 'tokens',
    TIDEMARK_TOKENS_FILE: path.join(folder, 'tokens.json'),
  };
  await running.get(name)?.destroy();
  const service = new ServiceProcess(name, { ...shared, ...env });
  running.set(name, service);
  return (await service.listening()).url;
}

function askAsAdmin(url: string, body?: object | string): Promise<Record<string, unknown>> {
  return ask(url, typeof body === 'object' ? JSON.stringify(body) : body, { authorization: 'Bearer admin' });
}

/** Posts the orders from the first on. */
const postOrders = (length: number) =>
  askAsAdmin(
    `${ingest}/v1/ingest?table=events`,
    Array.from({ length }, (_, i) => ({ event_id: `order-${i + 1}` })),
  );

async function fill(): Promise<void> {
  await postOrders(1000);
  await askAsAdmin(`${ingest}/v1/ingest?table=rides`, RIDES);
  const ops = [
    { domain: 'plain', op_type: 'set', value: `{"n":9007199254740993,"x":1.10,"__proto__":"${HOSTILE}\u202e"}` },
    ...['twice', 'never', 'never'].map((type) => ({ domain: 'picky', op_type: type, value: HOSTILE })),
  ];
  await askAsAdmin(`${relay}/streams/${ODD}/ops`, { ops: ops.map((op, i) => ({ ...OP, ...op, op_id: `op-${i}` })) });
  await askAsAdmin(`${relay}/streams/uncovered/ops`, {
    ops: [{ ...OP, op_id: 'a', domain: 'odd', op_type: 'shuffle' }],
  });
  const broker = await connectEmbeddedBroker({
    folder: path.join(folder, 'queue'),
    clock: systemClock,
    sleeper: systemSleeper,
    random: systemRandom,
  });
  await broker.openQueue('0', 1n << 30n);
  for (const table of [HOSTILE, 'events']) await broker.publish({ queueName: '0', table }, Buffer.from(HOSTILE));
  await broker.close();
  await askAsAdmin(`${relay}/v1/intake?wait=55`);
  await askAsAdmin(`${fold}/v1/streams/0.events/watermark?min_seq=1000&wait=55`);
  await askAsAdmin(`${fold}/v1/streams/0.rides/watermark?min_seq=3&wait=55`);
  await askAsAdmin(`${fold}/v1/streams/uncovered/watermark?min_seq=1&wait=55`);
  await askAsAdmin(`${fold}/v1/streams/${ODD}/watermark?min_seq=4&wait=55`);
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
  mkdirSync(path.join(folder, 'tables/0/tables'), { recursive: true });
  for (const [name, table] of Object.entries(TABLES))
    writeFileSync(path.join(folder, `tables/0/tables/${name}.json`), JSON.stringify(table));
  receiver = await startRefusingReceiver(folder, HOSTILE);
  const any = '127.0.0.1:0';
  [relay, ingest, fold] = await Promise.all([
    start('relay', { RELAY_ADDR: any, RELAY_INTAKE: 'on', RELAY_WEBHOOKS_FILE: receiver.file }),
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
  await receiver.close();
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

const textsOf = (page: Page, selector: string) =>
  page.evaluate(`[...document.querySelectorAll(${JSON.stringify(selector)})].map((one) => one.textContent)`);

async function find(page: Page, text: string): Promise<void> {
  await page.fill('[name=q]', text);
  await page.press('[name=q]', 'Enter');
}

async function showsFacts(page: Page, facts: Record<string, number | string>): Promise<void> {
  for (const [name, value] of Object.entries(facts))
    await page.waitForSelector(`[data-fact="${name}"] >> text="${value.toLocaleString('en-US')}"`);
}

browserTest('the numbers on the page are those of the services, and follow them', async (browser) => {
  const page = await open(browser, 'observer', '#/');
  const { streams } = (await askAsAdmin(`${relay}/v1/streams`)) as { streams: { head: number }[] };
  const ops = streams.reduce((sum, { head }) => sum + head, 0);
  expect(ops).toBe(1008);
  await showsFacts(page, { Ingest: 1003, Queue: 0, Log: ops, Fold: ops, Streams: streams.length, Lag: 0 });
  await showsFacts(page, { Duplicates: 0, 'Dead letters': 2, 'Parked ops': 3, 'Without a reducer': 1 });
  expect(await textsOf(page, '.states')).toEqual(['3 parked', '1 without a reducer', 'caught up', 'caught up']);
  expect(await textsOf(page, '.top nav a')).not.toContain('Shards');
  const { duplicates } = await postOrders(250);
  await showsFacts(page, { Ingest: 1003, Duplicates: Number(duplicates), 'Dedupe hit rate': '20%' });
  await page.waitForSelector('[aria-label="Folded through 1000 of 1000, 0 holes"]');
  expect((await askAsAdmin(`${relay}/v1/stats`)).counters).toMatchObject({ dead_letters: 2, pushes: 2 });
  expect((await askAsAdmin(`${fold}/v1/stats`)).counters).toEqual({
    folded: 1004,
    not_folded: 1,
    parked: 3,
    truncated: 0,
  });
  await page.click('text="Streams"');
  await find(page, '0.r');
  await shows(page, '.card:has-text("begin with 0.r") footer', '1 found in 1 searched');
  await find(page, 'RIDES');
  await shows(page, '.card:has-text("contain RIDES") footer', '1 found in 4 searched');
});

browserTest('ops and documents are found, and their addresses open them for somebody else', async (browser) => {
  const page = await open(browser, 'reader', '#/streams/0.events/ops');
  await page.click('text=Next page');
  await shows(page, 'tbody tr:first-child', 'UTCevents/order-950');
  await page.keyboard.press('/');
  await page.keyboard.type('ORDER-17"\n');
  await shows(page, 'footer', '1 found in 1,000 searched');
  await page.click('a:has-text("events/order-17")');
  const other = await open(browser, 'admin', page.url());
  await shows(other, '.tree', '"event_id": "order-17"');
  await other.click('td a');
  await showsFacts(other, { target_id: 'order-17' });
  expect(other.url()).toBe(`${home}#/streams/0.events/ops/17`);
  await other.click('text="Documents"');
  await showsFacts(other, { Count: '1,000 documents' });
  await find(other, 'order-99');
  await showsFacts(other, { Count: '11 matching documents' });
  await other.click('text=Open the document with this id');
  await shows(other, 'h2', 'events/order-99');
});

browserTest(
  'documents are a grid that sorts and filters, and a record is JSON that folds and copies',
  async (browser) => {
    const page = await open(browser, 'reader', '#/streams/0.rides', {
      permissions: ['clipboard-read', 'clipboard-write'],
    });
    await showsFacts(page, { Count: '3 documents' });
    await page.waitForSelector('.data + .card .summary');
    await shows(page, '[aria-label=Kinds]', 'per_customerper_dayrides');
    expect(await textsOf(page, 'th')).toEqual(['Id', 'no', 'customer', 'fare', 'at', 'pay.by', 'stops', 'tip']);
    await page.click('th >> text="fare"');
    await page.click('[aria-sort=ascending] a');
    await page.waitForSelector('[aria-sort=descending]');
    expect(await textsOf(page, 'td:nth-child(4)')).toEqual(['9007199254740993', '0.2', '0.10']);
    await find(page, '{"custmer":"Bo"}');
    await shows(page, '.notice.warn', 'custmer');
    await find(page, '{"customer":');
    await shows(page, '.notice.bad', 'where: ');
    await find(page, '{"customer":"Bo"}');
    await showsFacts(page, { Count: '2 matching documents' });
    await page.click('td >> text="1"');
    await page.click('.fold:has-text("250 items")');
    await page.click('text="50 more"');
    await shows(page, '.tree', '248,249]');
    await page.click('text="Fold all"');
    await shows(page, '.tree', '"pay": { 1 field },');
    await page.click('text="Copy"');
    await shows(page, '.json [role=status]', 'Copied');
    const copied = String(await page.evaluate('navigator.clipboard.readText()'));
    expect(copied.replace(/\s/g, '')).toBe(RIDES.split('\n')[1]?.trim().slice(0, -1));
  },
);

browserTest('every view shows hostile strings as text, and fits into 400 px', async (browser) => {
  const page = await open(browser, 'admin', '#/shards', {
    viewport: { width: 400, height: 800 },
    colorScheme: 'dark',
  });
  const views = [
    ['shards', 'p', 'no shards'],
    ['', '.pair ~ .card td', HOSTILE],
    ['', '[aria-label=Problems]', 'parked batches, which its receiver refused'],
    ['', '[aria-label=Problems]', '3 parked ops'],
    [
      '',
      '[aria-label="Flawed events"] li:only-child:has([href="#/tables/0/rides"])',
      '0.rides: at least 2 events (tip)',
    ],
    ['', 'main:not(:has([aria-label=Notes]:has-text("overlook")))', 'Totals may overlook'],
    ['queues', 'td', 'GiB'],
    ['streams?q=script', 'td', HOSTILE],
    [`streams/${ODD}/ops`, 'code', `${HOSTILE}\\u202e`],
    [`streams/${ODD}/ops/2`, '.tree', HOSTILE],
    [`streams/${ODD}/documents`, 'th', HOSTILE.slice(0, 40)],
    [`streams/${ODD}/parked`, '[aria-label=Problems]:has(+ .card .summary)', '3 parked ops'],
    ['streams/uncovered', '[aria-label=Problems]', '1 op of the domain "odd"'],
    ['streams/0.rides/documents/rides', 'td', HOSTILE.slice(0, 80)],
    ['tables', 'td', 'per_customer, per_day'],
    ['tables/0/rides', '.bars', HOSTILE],
    [`tables/0/rides/per_day?q=${ODD}`, '.bars', HOSTILE],
    [`tables/${ODD}`, '[role=alert]', 'a tenant has only letters'],
    [`streams/${ODD}/documents/${ODD}/..`, '.tree', `"n": 9007199254740993,"x": 1.10,"__proto__": "${HOSTILE}`],
    ['consumers', '.card:has-text("Parked batches") td', HOSTILE],
    ['parked', '[data-label=Reason]', HOSTILE],
    ['dead-letters/0/1', '.tree', HOSTILE],
    [`streams/a/ops/${ODD}`, '[role=alert]', `${HOSTILE} is not a seq`],
    ['%E0', 'h1', 'No such view'],
  ] as const;
  for (const [address, selector, text] of views) {
    await page.goto(`${home}#/${address}`);
    await shows(page, selector, text);
    const state = '[window.ran, document.querySelector("main img, main script"), document.documentElement.scrollWidth]';
    expect([address, await page.evaluate(state)]).toEqual([address, [undefined, null, 400]]);
  }
  const background = () => page.evaluate('getComputedStyle(document.body).backgroundColor');
  const dark = await background();
  await page.click('[aria-label="Light or dark"]');
  expect(await background()).not.toBe(dark);
});

browserTest('SEC-1: the page offers, and the services allow, only what the token may do', async (browser) => {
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
});

browserTest('SEC-1: exploring a total needs only read, and posting an event only write', async (browser) => {
  const page = await open(browser, 'reader', '#/tables');
  await page.click('td >> text="rides"');
  await shows(page, '.bars', HOSTILE);
  expect(await page.evaluate('document.querySelector("[name=event], .notice.bad")')).toBeNull();
  expect(await page.evaluate('document.body.textContent')).not.toContain('Your token does not allow this');
  await page.click('a[href*="/per_day"]');
  await page.waitForSelector('.filters ~ .totals [data-fact=Range]');
  await (await open(browser, 'writer', '#/tables/0/rides')).waitForSelector('[name=event]');
});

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
    expect((await askAsAdmin(`${fold}/v1/streams/${ODD}/documents/picked/one`)).fields).toEqual({ done: true });
    await confirm(page, 'Retry op 3', `Parked again: ${HOSTILE}`);
    await confirm(page, 'Drop op 3', 'Op 3 is dropped.');
    await page.waitForSelector('[aria-label^="Drop op 3"]', { state: 'detached' });
    expect((await askAsAdmin(`${fold}/v1/streams/${ODD}/parked`)).parked).toMatchObject([{ seq: 4 }]);
    await page.click('text="Dead letters"');
    await confirm(page, 'Retry dead letter 1', 'Not done: ');
    await confirm(page, 'Drop dead letter 1', 'Dead letter 1 is dropped.');
    expect((await askAsAdmin(`${relay}/v1/dead-letters/0`)).dead_letters).toMatchObject([{ id: 2 }]);
  },
);

browserTest('the command and the page show consumers and webhooks, and retry, drop and move', async (browser) => {
  const command = operatorCommand('tidemark', { ...process.env, TIDEMARK_TOKEN: 'admin' });
  const consumers = async (...args: string[]) => (await command('consumers', ...args, '--relay', relay)).stdout;
  const row = (name: string) => `tr:has([data-label=Name]:has-text("${name}"))`;
  const page = await open(browser, 'admin', '#/consumers');
  await shows(page, row('crm'), '4 parked');
  await shows(page, `${row('crm')} [data-label=Holder]`, 'relay-');
  expect(await consumers('create', '0.rides', 'billing', '--from', '1')).toBe('billing was created: cursor 1, lag 2\n');
  await shows(page, `${row('billing')} [data-label=Lag]`, '2');
  expect(await consumers()).toMatch(/crm {2}webhook {2}cursor 4 since \S+ {2}lag 0 {2}held by relay-\w+ {2}4 parked$/m);

  receiver.reply.status = 204;
  await confirm(page, 'Drop batch 1', 'Batch 1 is dropped.');
  await confirm(page, 'Retry batch 2', 'Batch 2 will be retried.');
  await shows(page, row('crm'), '2 parked');
  expect(await consumers('drop', HOSTILE, 'crm', '3')).toBe('3: dropped\n1 dropped\n');
  expect(await consumers('retry', HOSTILE, 'crm', 'all')).toMatch(/^4: will be retried.*\n1 queued\n$/);
  await page.waitForSelector('text=Parked batches', { state: 'detached' });

  receiver.reply.status = 500;
  await page.fill('[aria-label^="New cursor of crm"]', '3');
  await confirm(page, 'New cursor of crm', 'The cursor of crm was set to 3.');
  await shows(page, `${row('crm')} [data-label=Trouble]`, 'failed attempt');
  expect(await consumers('show', HOSTILE, 'crm')).toMatch(/^cursor +3 since[^]*^lag +1$[^]*^failure +attempt .*500/m);
  expect(await consumers('move', HOSTILE, 'crm', 'head')).toBe('crm was moved: cursor 4, lag 0\n');
  expect(await consumers('remove', '0.rides', 'billing')).toBe('billing was removed at cursor 1\n');

  const observer = await open(browser, 'observer', '#/consumers');
  await shows(observer, `${row('crm')} [data-label=Cursor]`, '4');
  expect(await observer.evaluate('document.querySelector("td button")')).toBeNull();
});

browserTest(
  'the page of a table draws its totals, posts events, and follows them like the list of ops',
  async (browser) => {
    const [page, ops] = await Promise.all([
      open(browser, 'admin', '#/tables/0/rides'),
      open(browser, 'reader', '#/streams/0.rides/ops'),
    ]);
    await shows(page, '.notice.warn', '"tip" is not a number');
    expect(await textsOf(page, '.bars b')).toEqual(['9,007,199,254,740,993', '0.30']);
    await page.waitForSelector('[title="2026-03-01: 0.10"] + [title="2026-03-02: 9,007,199,254,740,993.2"]');
    await page.selectOption('[aria-label="Measure of per_customer"]', 'count');
    await shows(page, '.bars li:first-child b', '2');
    await shows(page, '.tree', '"required": ["fare"]');
    await shows(ops, 'tbody tr:first-child', 'rides/3');
    const posts = [
      ['[{"no":4}]', 'Not sent: an event is one JSON object'],
      ['{"no":4}', 'Not stored: '],
      ['{"no":4,"customer":"Bo","fare":0.000000000000000000001,"at":"2026-03-04"}', 'The event is stored'],
      ['{"no":4,"fare":1}', 'already has an event with this id'],
    ] as const;
    for (const [event, result] of posts) {
      await page.fill('[name=event]', event);
      await page.click('text="Post"');
      await shows(page, '.post [role=status]', result);
    }
    await page.waitForSelector('[title="2026-03-04: 0.000000000000000000001"]');
    await shows(ops, 'tbody tr:first-child', ' UTCrides/4');
  },
);

browserTest('rejected records are on the overview and the page of their table, with their reason', async (browser) => {
  const { results } = await askAsAdmin(`${ingest}/v1/in/0/rides`, [{ no: 5, customer: HOSTILE }]);
  const [{ error }] = results as [{ error: string }];
  await askAsAdmin(`${fold}/v1/streams/0.rides_rejected/watermark?min_seq=1&wait=55`);
  const page = await open(browser, 'admin', '#/');
  await shows(page, '[aria-label=Rejects]:has-text("1 rejected record in 0.rides")', error);
  await page.click('[aria-label=Rejects] a');
  await shows(page, '.rejects [data-label=Reason]', error);
  await shows(page, '.rejects [data-label=Record]', HOSTILE);
  await page.click('text="Tables"');
  await shows(page, 'tr:has-text("rides") .badge.bad', '1 rejected record');
});

browserTest('a list that is not read to its end has no exact count until all of it is counted', async (browser) => {
  await postOrders(1060);
  await askAsAdmin(`${fold}/v1/streams/0.events/watermark?min_seq=1060&wait=55`);
  const page = await open(browser, 'reader', '#/streams/0.events/documents/events?row=950');
  await showsFacts(page, { Count: 'At least 1,000 documents' });
  expect(await textsOf(page, 'th a')).toEqual([]);
  await page.click('text=Next page');
  await showsFacts(page, { Count: 'At least 60 documents' });
  await page.click('text=Count all');
  await shows(page, '[data-fact=Count]', '1,060 documents at ');
});

browserTest('a service that is down is named, and its numbers are withdrawn until it is back', async (browser) => {
  const page = await open(browser, 'observer', '#/');
  await showsFacts(page, { Log: 1070 });
  await Promise.all([running.get('ingest')?.destroy(), running.get('fold-worker')?.destroy()]);
  await shows(page, '[aria-label=Problems]', 'cannot reach ingest');
  await showsFacts(page, { Ingest: '–', Fold: '–', Log: 1070, Streams: 5 });
  await start('ingest', { INGEST_ADDR: new URL(ingest).host });
  await showsFacts(page, { Ingest: 0 });
  expect((await running.get('console')?.stop())?.code).toBe(0);
  await shows(page, '[role=alert]', 'the console does not respond');
});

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
      await showsFacts(page, { Log: folded, Fold: folded, Queue: 0, Lag: 0 });
      let posted = 0;
      while ((await page.evaluate('document.querySelectorAll(".flow.moving").length')) !== 3)
        await askAsAdmin(`${site.urls.ingest}/v1/ingest?table=events`, { event_id: `more-${++posted}` });
      await showsFacts(page, { Ingest: posted, Log: folded + posted, Fold: folded + posted });
    } finally {
      await launcher.destroy(site);
      site.remove();
    }
  },
);

const ON_DYNAMODB = 'on DynamoDB a hole is drawn, the ops around it have their seqs, and the shard has its worker';
serverTests('dynamodb')(
  ON_DYNAMODB,
  ({ endpoint }) =>
    withBrowser(ON_DYNAMODB, async (browser) => {
      const stores = await dynamodbFoldEnv(endpoint);
      const env = { ...stores, TIDEMARK_DATA: path.join(folder, 'dynamodb') };
      const [log, worker] = await Promise.all([
        start('relay', { ...env, RELAY_ADDR: '127.0.0.1:0' }),
        start('fold-worker', { ...env, FOLD_ADDR: '127.0.0.1:0', FOLD_ADD_ERA_GRACE_SECS: '3600' }),
      ]);
      const pushSeqs = (...seqs: number[]) =>
        askAsAdmin(`${log}/streams/torn/ops`, {
          ops: seqs.map((seq) => ({ ...OP, op_id: `${seq}`, op_type: 'set', value: `${seq}` })),
        });
      await pushSeqs(1, 2, 3);
      await burnSeq(endpoint, stores.RELAY_DYNAMODB_TABLE, 'torn');
      await pushSeqs(5, 6);
      const urls = { CONSOLE_RELAY_URL: log, CONSOLE_INGEST_URL: ingest, CONSOLE_FOLD_URL: worker };
      const page = await open(
        browser,
        'admin',
        `${await start('console', { ...urls, CONSOLE_ADDR: '127.0.0.1:0' })}#/streams`,
      );
      await page.waitForSelector('[title="Folded: 1 to 3"] + [title="Hole: 4 to 4"] + [title="Folded ahead: 5 to 6"]');
      await page.click('text="torn"');
      await showsFacts(page, { Watermark: 3, Head: 6, Lag: 1, Holes: 4 });
      await page.click('text="Ops"');
      await page.waitForSelector('td code');
      for (const column of ['Seq', 'Value'])
        expect(await textsOf(page, `[data-label=${column}]`)).toEqual(['6', '5', '3', '2', '1']);
      await shows(page, '[aria-label=Problems]', 'The watermark waits at 1 hole');
      await page.evaluate('{ const now = performance.now.bind(performance); performance.now = () => now() + 10_000; }');
      await shows(page, '[aria-label=Problems]', 'The fold is not advancing, so the documents lack 1 op');
      await page.click('text="Shards"');
      await shows(page, '.badge', '1 worker');
    }),
  MS_MAX,
);
