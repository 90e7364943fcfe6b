// What a person does with the page of the tutorial.
import type { Page } from '../testing/application.ts';

export async function write(page: Page, title: string): Promise<void> {
  await page.fill('#add input', title);
  await page.press('#add input', 'Enter');
}

/** The checkbox of an item. */
export const box = (title: string) => `li [aria-label="${title}"]`;

export const isSaved = (page: Page) => page.waitForSelector('text=Everything is saved');

export const titlesOn = (page: Page) =>
  page.evaluate(`[...document.querySelectorAll('li textarea')].map((t) => t.value)`);

export const FILL_STORAGE = `for (let size = 2 ** 22; size >= 1; ) {
  try { localStorage.fill = (localStorage.fill ?? '') + 'x'.repeat(size); } catch { size /= 2; }
}`;
