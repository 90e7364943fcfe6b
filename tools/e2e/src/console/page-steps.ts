// What a person does with a page of the console, and sees on it.
import { readFileSync } from 'node:fs';
import type { Page } from '../testing/application.ts';

export const shows = (page: Page, selector: string, text: string) =>
  page.waitForSelector(`${selector}:has-text(${JSON.stringify(text)})`);

export const textsOf = (page: Page, selector: string) =>
  page.evaluate(`[...document.querySelectorAll(${JSON.stringify(selector)})].map((one) => one.textContent)`);

/** Returns the lines of the file. */
export async function downloadCsv(page: Page): Promise<string[]> {
  const [download] = await Promise.all([page.waitForEvent('download'), page.press('text=Download CSV', 'Enter')]);
  const text = readFileSync(await download.path(), 'utf8');
  return text.trimEnd().split('\r\n');
}
