import type { Input } from '../input/input.ts';
import { howToGoOn } from './interruption.ts';
import type { Upload } from './upload.ts';

test.each([
  [undefined, /--from-line 7; records with ids are not stored twice$/],
  [false, /--from-line 7; the table has "dedupe": false, .* is stored twice$/],
])('an interrupted import says what happens to repeats if dedupe is %s', (dedupe, advice) => {
  const upload = { table: { dedupe }, reached: { file: 'a.json', line: 7 }, sending: null } as Upload;
  expect(howToGoOn(upload, [{ name: 'a.json' } as Input]).at(-1)).toMatch(advice);
});

test('an interrupted import of whole rows begins its file again, because only a whole file can be checked', () => {
  const upload = { table: {}, isWholeRow: true, reached: { file: 'a.csv', line: 7 }, sending: null } as Upload;
  expect(howToGoOn(upload, [{ name: 'a.csv' } as Input]).at(-1)).toMatch(/run the command with a.csv; records with/);
});
