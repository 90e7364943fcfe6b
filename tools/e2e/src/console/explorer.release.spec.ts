import { sharedBrowser } from '../testing/application.ts';
import { exploreYear, listMonths } from './explorer-case.ts';

const withBrowser = sharedBrowser();

for (const customers of [12, 1500]) {
  const title = `the console explores a year of days of ${customers} customers`;
  test(title, () => withBrowser(title, (browser) => exploreYear(browser, customers)), 600_000);
}

const LISTS = 'the console lists a month of 10,000 customers page by page';
test(LISTS, () => withBrowser(LISTS, (browser) => listMonths(browser, 10_000)), 600_000);
