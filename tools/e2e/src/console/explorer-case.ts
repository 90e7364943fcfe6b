import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { deriveRollups } from '@tidemark/tables';
import type { Browser, Page } from '../testing/application.ts';
import { post } from '../testing/http.ts';
import { root } from '../testing/root.ts';
import { ServiceProcess, buildServices } from '../testing/service-process.ts';
import { downloadCsv } from './page-steps.ts';

const DAYS = 365;
const USAGE = {
  by: ['/data/customer', { field: 'time', every: 'day', zone: 'Europe/Berlin' }, 'model'],
  sum: ['price'],
} as const;
const TABLE = { totals: { usage: USAGE, ...deriveRollups('usage', USAGE) } };
/** A script for the page: the labels of the selects that are narrower than their options. */
const CUT_SELECTS = `[...document.querySelectorAll('select')].filter((select) => {
  const width = select.offsetWidth;
  select.style.width = 'max-content';
  const needed = select.offsetWidth;
  select.style.width = '';
  return width < needed;
}).map((select) => select.ariaLabel)`;
const nameOf = (nth: number) => ['=1+1', '<b>'][nth] ?? `customer-${nth}`;
const shown = (cents: number) => (cents / 100).toLocaleString('en-US', { minimumFractionDigits: 2 });
const sumOf = (events: readonly { cents: number }[]) => events.reduce((sum, { cents }) => sum + cents, 0);

/** Explores a total in which each customer has an event on each day of 2025. Screenshots go to dist/screenshots. */
export async function exploreYear(browser: Browser, customers: number): Promise<void> {
  const events = buildYear(customers);
  await onTablePage(browser, events, (page) => explore(page, events));
}

/** Lists customers who have one event in the last month, and one with a tenth of its price in this month. */
export async function listMonths(browser: Browser, customers: number): Promise<void> {
  const today = new Date().toLocaleDateString('sv', { timeZone: 'Europe/Berlin' });
  const thisMonth = `${today.slice(0, 7)}-01`;
  const dayBefore = new Date(Date.parse(thisMonth) - 1).toISOString().slice(0, 10);
  const events = Array.from({ length: 2 * customers }, (_, id) => {
    const nth = id % customers;
    const [time, factor] = id < customers ? [dayBefore, 10] : [thisMonth, 1];
    return { id, customer: nameOf(nth), time, model: 'small', cents: factor * (customers - nth) };
  });
  await onTablePage(browser, events, async (page) => {
    const shows = (selector: string, text: string) => page.waitForSelector(`${selector}:has-text("${text}")`);
    const count = customers.toLocaleString('en-US');
    await page.waitForSelector('.columns');
    expect(await page.evaluate(`document.querySelectorAll('.totals .card').length`)).toBe(1);
    await page.click('text=Explore');
    await shows('.bars li', shown(11 * customers));
    expect(page.url()).toContain(`from=${dayBefore.slice(0, 7)}-01`);
    await page.fill('[name=to]', '2020-01-01');
    await page.click('text=Last month');
    await shows('.bars li', shown(10 * customers));
    expect(page.url()).toContain(`from=${dayBefore.slice(0, 7)}-01&to=${thisMonth}`);
    expect(await page.evaluate(`document.querySelector('[name=to]').value`)).toBe(thisMonth);
    await checkLayout(page, 'month');

    await page.click('text=List all');
    await shows('[role=status]', `1 to 20 of ${count}`);
    await page.click('text="Next"');
    await shows('tbody tr:first-child', `customer-20${shown(10 * (customers - 20))}121`);
    await checkLayout(page, 'list');
    await page.click('text="Last"');
    await shows('tbody tr:last-child', `customer-${customers - 1}0.101${count}`);
    await page.click('text=This month');
    await shows('tbody tr:first-child', `=1+1${shown(customers)}11`);
    await page.click('tbody >> text="customer-7"');
    await shows('[data-fact=Range]', shown(customers - 7));
  });
}

async function onTablePage(browser: Browser, events: Events, use: (page: Page) => Promise<void>): Promise<void> {
  await buildServices();
  const folder = mkdtempSync(path.join(os.tmpdir(), 'tidemark-explorer-'));
  mkdirSync(path.join(folder, 'tables/0/tables'), { recursive: true });
  writeFileSync(path.join(folder, 'tables/0/tables/calls.json'), JSON.stringify(TABLE));
  const running: ServiceProcess[] = [];
  const start = async (name: ConstructorParameters<typeof ServiceProcess>[0], env: object) => {
    running.push(new ServiceProcess(name, { TIDEMARK_DATA: folder, TIDEMARK_TABLES_DIR: `${folder}/tables`, ...env }));
    return (await running.at(-1)!.listening()).url;
  };
  try {
    const any = '127.0.0.1:0';
    const [relay, ingest, fold] = await Promise.all([
      start('relay', { RELAY_ADDR: any, RELAY_INTAKE: 'on' }),
      start('ingest', { INGEST_ADDR: any }),
      start('fold-worker', { FOLD_ADDR: any }),
    ]);
    const home = await start('console', {
      CONSOLE_RELAY_URL: relay,
      CONSOLE_INGEST_URL: ingest,
      CONSOLE_FOLD_URL: fold,
      CONSOLE_ADDR: any,
    });
    await fill(ingest, fold, events);
    const page = await (await browser.newContext({ viewport: { width: 1280, height: 800 } })).newPage();
    page.setDefaultTimeout(120_000);
    await page.goto(`${home}/#/tables/0/calls`);
    await use(page);
  } finally {
    await Promise.all(running.map((service) => service.destroy()));
    rmSync(folder, { recursive: true });
  }
}

type Events = ReturnType<typeof buildYear>;

function buildYear(customers: number) {
  return Array.from({ length: customers * DAYS }, (_, id) => {
    const [nth, day] = [Math.floor(id / DAYS), id % DAYS];
    const time = new Date(Date.UTC(2025, 0, 1 + day)).toISOString().slice(0, 10);
    const cents = Math.ceil(((200 + day) * (day % 7 < 2 ? 60 : 100)) / (nth + 3));
    return { id, customer: nameOf(nth), time, model: id % 3 ? 'small' : 'large', cents };
  });
}

async function fill(ingest: string, fold: string, events: Events): Promise<void> {
  for (let at = 0; at < events.length; at += 10_000) {
    const batch = events.slice(at, at + 10_000).map(({ id, customer, cents, ...rest }) => ({
      event_id: id,
      data: { customer },
      price: (cents / 100).toFixed(2),
      ...rest,
    }));
    expect(await (await post(`${ingest}/v1/ingest?table=calls`, JSON.stringify(batch))).json()).toMatchObject({
      succeeded: batch.length,
    });
    expect((await fetch(`${fold}/v1/streams/0.calls/watermark?min_seq=${at + batch.length}&wait=55`)).status).toBe(200);
  }
}

async function explore(page: Page, events: Events) {
  const shows = (selector: string, text: string) =>
    page.waitForSelector(`${selector}:has-text(${JSON.stringify(text)})`);
  const textsOf = (selector: string) =>
    page.evaluate(`[...document.querySelectorAll('${selector}')].map((one) => one.textContent)`);
  await shows('[data-fact=Period]', `2025-12-31: ${shown(sumOf(events.filter(({ time }) => time === '2025-12-31')))}`);
  await page.goto(`${page.url()}/usage?from=2025-10-01`);
  await shows('.x', '2025-10-01');
  await shows('.bars', '<b>');
  for (const tick of (await textsOf('.y span')) as string[]) expect(tick.replaceAll(',', '')).toMatch(/^\d\d?0*$/);
  await checkLayout(page, 'explorer');

  await page.fill('[name=from]', '2025-03-17');
  await page.fill('[name=to]', '2025-04-17');
  const billed = events.filter(({ time }) => time >= '2025-03-17' && time < '2025-04-17');
  const bills = [...Map.groupBy(billed, ({ customer }) => customer).values()];
  await shows('.bars', shown(sumOf(bills[0]!)));
  expect(await textsOf('.bars li')).toEqual(bills.slice(0, 10).map((own) => own[0]!.customer + shown(sumOf(own))));
  await shows('[data-fact=Range]', shown(sumOf(billed)));
  await page.selectOption('[aria-label=Window]', 'whole range');
  await page.waitForSelector('text=sum.price by day', { state: 'detached' });
  await shows('[data-fact=Range]', shown(sumOf(billed)));
  const [header, ...lines] = await downloadCsv(page);
  const wanted = bills.map((own) => `${own[0]!.customer.replace('=', "'=")},31,${(sumOf(own) / 100).toFixed(2)}`);
  expect([header, lines.sort()]).toEqual(['/data/customer,count,sum.price', wanted.sort()]);
  await shows('[role=status]', '1 cell got a leading');

  await page.fill('[name=q]', 'MER-11');
  await page.click('[aria-label="Similar values"] >> text="customer-11"');
  await page.selectOption('[aria-label=Window]', 'month');
  await page.selectOption('[aria-label="Group by"]', 'model');
  await page.reload();
  await page.waitForSelector(`[title="2025-03: ${shown(sumOf(bills[11]!.slice(0, 15)))}"]`);
  await shows('.bars li', `large${shown(sumOf(bills[11]!.filter(({ model }) => model === 'large')))}`);
}

async function checkLayout(page: Page, name: string): Promise<void> {
  for (const width of [400, 1280]) {
    await page.setViewportSize({ width, height: 800 });
    await page.screenshot({ path: path.join(root, `dist/screenshots/${name}-${width}.png`), fullPage: true });
    expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(width);
    expect(await page.evaluate(CUT_SELECTS)).toEqual([]);
  }
}
