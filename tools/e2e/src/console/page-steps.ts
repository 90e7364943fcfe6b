// What a person does with a page of the console, and sees on it.
import { readFileSync } from 'node:fs';
import type { Page } from '../testing/application.ts';

export const shows = (page: Page, selector: string, text: string) =>
  page.waitForSelector(`${selector}:has-text(${JSON.stringify(text)})`);

export const textsOf = (page: Page, selector: string) =>
  page.evaluate(`[...document.querySelectorAll(${JSON.stringify(selector)})].map((one) => one.textContent)`);

/** With the keyboard alone. */
export async function confirm(page: Page, button: string, result: string): Promise<void> {
  await page.press(`[aria-label^="${button}"]`, 'Enter');
  await shows(page, 'dialog :focus', 'Cancel');
  for (const key of ['Tab', 'Enter']) await page.keyboard.press(key);
  await shows(page, 'dialog', result);
  await page.keyboard.press('Enter');
  await page.waitForSelector('dialog', { state: 'detached' });
}

/** Returns the lines of the file. */
export async function downloadCsv(page: Page): Promise<string[]> {
  const [download] = await Promise.all([page.waitForEvent('download'), page.press('text=Download CSV', 'Enter')]);
  const text = readFileSync(await download.path(), 'utf8');
  return text.trimEnd().split('\r\n');
}
