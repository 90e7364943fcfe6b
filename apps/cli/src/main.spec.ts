import { main } from './testing/main.ts';

let complaints = '';
beforeEach(() => {
  complaints = '';
  jest.spyOn(process.stderr, 'write').mockImplementation((text: unknown, ...rest: unknown[]) => {
    complaints += String(text);
    for (const done of rest) if (typeof done === 'function') done();
    return true;
  });
});
afterEach(() => jest.restoreAllMocks());

test('an invoice does not run without the tables that the former name of their folder gives', async () => {
  jest.replaceProperty(process, 'env', { ...process.env, INGEST_SETTINGS_DIR: 'tables' });
  expect(await main(['invoice', 'calls', 'usage', 'invoices'])).toBe(2);
  expect(complaints).toContain('INGEST_SETTINGS_DIR: rename it to TIDEMARK_TABLES_DIR');
});

test('log backup is refused with the command that takes a backup', async () => {
  expect(await main(['log', 'backup', 'folder'])).toBe(2);
  expect(complaints).toContain('use tidemark backup');
});
