import { sharedBrowser } from '../testing/application.ts';
import { exploreYear } from './explorer-case.ts';

const TITLE = 'the console explores a year of days of 1500 customers';
const withBrowser = sharedBrowser();

test(TITLE, () => withBrowser(TITLE, (browser) => exploreYear(browser, 1500)), 600_000);
