// The quick checks of the repairs. The release specs of this folder carry them out.
import { readFileSync } from 'node:fs';
import path from 'node:path';
import { INVOICE_CAUSES } from '@tidemark/billing';
import { root } from '../testing/root.ts';
import { CHANGE_REPAIRS } from './change-repairs.ts';
import { DELIVERY_REPAIRS } from './delivery-repairs.ts';
import { EMIT_REPAIRS } from './emit-repairs.ts';
import { INPUT_REPAIRS } from './input-repairs.ts';
import { REPAIRS, TESTED_ELSEWHERE } from './repairs.ts';

const ROWS = [...REPAIRS, ...CHANGE_REPAIRS, ...INPUT_REPAIRS, ...DELIVERY_REPAIRS, ...EMIT_REPAIRS];

const readUnwrapped = (file: string): string => readFileSync(path.join(root, file), 'utf8').replaceAll(/\s+/g, ' ');

test('INV-3: every cause of an invoice has a row in repairs.ts, or names the test of its repair there', () => {
  const tested = [
    ...[...REPAIRS, ...INPUT_REPAIRS].flatMap(({ cause }) => cause ?? []),
    ...Object.keys(TESTED_ELSEWHERE),
  ];
  expect([...new Set(tested)].sort()).toEqual(INVOICE_CAUSES.toSorted());
});

test('the named tests exist', () => {
  const lost = Object.values(TESTED_ELSEWHERE).filter(([file, title]) => !readUnwrapped(file).includes(title));
  expect(lost).toEqual([]);
});

test('each row takes its repair from a message or from the manual', () => {
  expect(ROWS.filter(({ message, manual }) => !message && !manual).map(({ title }) => title)).toEqual([]);
});

test('the manual has the words that the rows quote', () => {
  const quotes = ROWS.map(({ manual }) => manual).filter((quote) => quote !== undefined);
  expect(quotes.filter(([page, words]) => !readUnwrapped(`docs/${page}`).includes(words))).toEqual([]);
});
