import { sharedBrowser } from '../testing/application.ts';
import { exploreYear } from './explorer-case.ts';

const withBrowser = sharedBrowser();

for (const customers of [12, 1500]) {
  const title = `the console explores a year of days of ${customers} customers`;
  test(title, () => withBrowser(title, (browser) => exploreYear(browser, customers)), 600_000);
}
