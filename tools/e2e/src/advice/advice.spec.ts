// The quick checks of the repairs. advice.release.spec.ts carries them out.
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { INVOICE_CAUSES } from '@tidemark/billing';
import { root } from '../testing/root.ts';
import { REPAIRS, TESTED_ELSEWHERE } from './repairs.ts';

const readUnwrapped = (file: string): string => readFileSync(path.join(root, file), 'utf8').replaceAll(/\s+/g, ' ');

test('INV-3: every cause of an invoice has a row in repairs.ts, or names the test of its repair there', () => {
  const tested = [...REPAIRS.flatMap(({ cause }) => cause ?? []), ...Object.keys(TESTED_ELSEWHERE)];
  expect([...new Set(tested)].sort()).toEqual(INVOICE_CAUSES.toSorted());
});

test('the named tests exist', () => {
  const lost = Object.values(TESTED_ELSEWHERE).filter(([file, title]) => !readUnwrapped(file).includes(title));
  expect(lost).toEqual([]);
});

test('the manual gives the repair that each row follows', () => {
  const quotes = REPAIRS.map(({ manual }) => manual);
  expect(quotes.filter(([page, words]) => !readUnwrapped(`docs/${page}`).includes(words))).toEqual([]);
});
