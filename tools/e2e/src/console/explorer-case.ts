import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import type { Browser, Page } from '../testing/application.ts';
import { post } from '../testing/http.ts';
import { root } from '../testing/root.ts';
import { ServiceProcess, buildServices } from '../testing/service-process.ts';

const DAYS = 365;
const USAGE = {
  by: ['/data/customer', { field: 'time', every: 'day', zone: 'Europe/Berlin' }, 'model'],
  sum: ['price'],
};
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
  await buildServices();
  const folder = mkdtempSync(path.join(os.tmpdir(), 'tidemark-explorer-'));
  mkdirSync(path.join(folder, 'tables/0/tables'), { recursive: true });
  writeFileSync(path.join(folder, 'tables/0/tables/calls.json'), JSON.stringify({ totals: { usage: USAGE } }));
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
    const events = await fill(ingest, fold, customers);
    const page = await (await browser.newContext({ viewport: { width: 1280, height: 800 } })).newPage();
    page.setDefaultTimeout(120_000);
    await page.goto(`${home}/#/tables/0/calls`);
    await explore(page, events);
  } finally {
    await Promise.all(running.map((service) => service.destroy()));
    rmSync(folder, { recursive: true });
  }
}

async function fill(ingest: string, fold: string, customers: number) {
  const events = Array.from({ length: customers * DAYS }, (_, id) => {
    const [nth, day] = [Math.floor(id / DAYS), id % DAYS];
    const time = new Date(Date.UTC(2025, 0, 1 + day)).toISOString().slice(0, 10);
    const cents = Math.ceil(((200 + day) * (day % 7 < 2 ? 60 : 100)) / (nth + 3));
    return { id, customer: nameOf(nth), time, model: id % 3 ? 'small' : 'large', cents };
  });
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
  return events;
}

async function explore(page: Page, events: Awaited<ReturnType<typeof fill>>) {
  const shows = (selector: string, text: string) =>
    page.waitForSelector(`${selector}:has-text(${JSON.stringify(text)})`);
  const textsOf = (selector: string) =>
    page.evaluate(`[...document.querySelectorAll('${selector}')].map((one) => one.textContent)`);
  await shows('[data-fact=Period]', `2025-12-31: ${shown(sumOf(events.filter(({ time }) => time === '2025-12-31')))}`);
  await page.goto(`${page.url()}/usage?from=2025-10-01`);
  await shows('.x', '2025-10-01');
  await shows('.bars', '<b>');
  for (const tick of (await textsOf('.y span')) as string[]) expect(tick.replaceAll(',', '')).toMatch(/^\d\d?0*$/);
  for (const width of [400, 1280]) {
    await page.setViewportSize({ width, height: 800 });
    await page.screenshot({ path: path.join(root, `dist/screenshots/explorer-${width}.png`), fullPage: true });
    expect(await page.evaluate('document.documentElement.scrollWidth')).toBe(width);
    expect(await page.evaluate(CUT_SELECTS)).toEqual([]);
  }

  await page.fill('[name=from]', '2025-03-17');
  await page.fill('[name=to]', '2025-04-17');
  await page.click('text=Apply');
  const billed = events.filter(({ time }) => time >= '2025-03-17' && time < '2025-04-17');
  const bills = [...Map.groupBy(billed, ({ customer }) => customer).values()];
  await shows('.bars', shown(sumOf(bills[0]!)));
  expect(await textsOf('.bars li')).toEqual(bills.slice(0, 10).map((own) => own[0]!.customer + shown(sumOf(own))));
  await shows('[data-fact=Range]', shown(sumOf(billed)));
  await page.selectOption('[aria-label=Window]', 'whole range');
  await page.waitForSelector('text=sum.price by day', { state: 'detached' });
  await shows('[data-fact=Range]', shown(sumOf(billed)));
  const [download] = await Promise.all([page.waitForEvent('download'), page.click('text=Download CSV')]);
  const [header, ...lines] = readFileSync(await download.path(), 'utf8')
    .trimEnd()
    .split('\r\n');
  const wanted = bills.map((own) => `${own[0]!.customer.replace('=', "'=")},31,${(sumOf(own) / 100).toFixed(2)}`);
  expect([header, lines.sort()]).toEqual(['/data/customer,count,sum.price', wanted.sort()]);
  await shows('[role=status]', '1 cell got a leading');

  await page.fill('[name=q]', 'MER-11');
  await page.press('[name=q]', 'Enter');
  await page.click('.bars >> text="customer-11"');
  await page.selectOption('[aria-label=Window]', 'month');
  await page.selectOption('[aria-label="Group by"]', 'model');
  await page.reload();
  await page.waitForSelector(`[title="2025-03: ${shown(sumOf(bills[11]!.slice(0, 15)))}"]`);
  await shows('.bars li', `large${shown(sumOf(bills[11]!.filter(({ model }) => model === 'large')))}`);
}
