import { type Browser, withBrowser } from '../testing/application.ts';
import { Fixture } from '../testing/fixture.ts';
import { ask } from '../testing/http.ts';
import { Launcher, TIDEMARK } from '../testing/launcher.ts';

const FEATURES = ['documents', 'totals', 'partitions', 'events'] as const;
/** A table for each combination of the features, named like `with_totals_events`. */
const TABLES = Array.from({ length: 2 ** FEATURES.length }, (_, bits) => {
  const features = FEATURES.filter((_, at) => bits & (1 << at));
  return { name: ['with', ...features].join('_'), features: new Set(features) };
});
const USAGE = { by: ['customer', { field: 'time', every: 'day' }], sum: ['units'] };
const EVENT = { event_id: 'first-call', customer: 'acme', time: new Date().toISOString(), units: 731 };

/** The address of a page, and a text that it must show. */
type View = readonly [address: string, text: string];

const TITLE = 'start and the console work for tables with and without documents, totals, partitions and events';

test(TITLE, () => withBrowser(TITLE, startAndBrowse), 600_000);

async function startAndBrowse(browser: Browser): Promise<void> {
  await using site = new Fixture();
  await site.useFixedPorts({ TIDEMARK_TABLES_DIR: site.path('tables') });
  for (const { name, features } of TABLES)
    site.saveTable(name, {
      documents: features.has('documents'),
      totals: features.has('totals') ? { usage: USAGE } : undefined,
      partitions: features.has('partitions') ? 2 : undefined,
    });
  const launcher = new Launcher(site);
  try {
    const [, home = '', offered = ''] = await launcher.says(/^console +(\S+)[^]*Try:\n.*\n.*tidemark (.*)\n/m);
    expect(await new Launcher(site, offered.split(' '), TIDEMARK).ended).toMatchObject({ code: 0 });
    for (const { name } of TABLES.filter(({ features }) => features.has('events'))) {
      await ask(`${site.urls.ingest}/v1/ingest?table=${name}`, JSON.stringify(EVENT));
      await ask(`${site.urls.relay}/v1/intake?wait=55`);
      await ask(`${site.urls.fold}/v1/streams/0.${name}/watermark?min_seq=head&wait=55`);
    }
    const lists = ['', 'streams', 'tables'].map((address): View => [address, 'with_']);
    await expectViews(browser, home, [...lists, ...TABLES.flatMap(viewsOf)]);
    launcher.signal('SIGTERM');
    expect(await launcher.ended).toMatchObject({ code: 0 });
  } finally {
    await launcher.destroy(site);
  }
}

function viewsOf({ name, features }: (typeof TABLES)[number]): View[] {
  const hasEvents = features.has('events');
  const total = hasEvents ? String(EVENT.units) : 'No such event has been counted';
  const hasDocuments = hasEvents && (features.has('documents') || features.has('totals'));
  const views: View[] = [
    [`tables/0/${name}`, features.has('totals') ? total : 'This table has no totals'],
    [`streams/0.${name}/documents`, hasDocuments ? EVENT.customer : 'This stream has no documents'],
    [`streams/0.${name}/ops`, !hasEvents ? 'no ops' : features.has('partitions') ? 'Partition 2' : EVENT.event_id],
    [`streams/0.${name}/parked`, 'The fold has parked no op of this stream'],
  ];
  if (features.has('totals')) views.push([`tables/0/${name}/usage`, total]);
  return views;
}

async function expectViews(browser: Browser, home: string, views: readonly View[]): Promise<void> {
  const page = await (await browser.newContext()).newPage();
  const errors: unknown[] = [];
  page.on('pageerror', (error) => errors.push(error));
  for (const [address, text] of views) {
    // Clears the page, so that the previous view cannot satisfy a check.
    await page.goto('about:blank');
    await page.goto(`${home}/#/${address}`);
    await page
      .waitForSelector(`main:has-text("${text}"):not(:has([aria-busy=true]))`)
      .catch((error) => errors.push(error));
    const notice = await page.evaluate(`document.querySelector('.notice.bad')?.textContent ?? null`);
    expect({ address, errors, notice }).toEqual({ address, errors: [], notice: null });
  }
}
