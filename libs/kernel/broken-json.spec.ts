import { searchBrokenJson } from './broken-json.ts';

const ENTRY = { name: 'Malmö #1', streams: ['u/*', 'https://a.example'] };
const text = JSON.stringify(ENTRY);

test.each([
  [`[${text},]`, true],
  [`[${JSON.stringify(ENTRY, null, 2).replaceAll('\n', '\r\n')},]`, true],
  [`[${text.replace('ö', '\\u00f6').replaceAll('/', '\\/')},]`, true],
  [`[ // the shop\n${text} /* until May */]`, true],
  [`[{"name":"unclosed},\n${text}]`, true],
  ['[,]', false],
  [`[${text.replace('u/*', 'u/7')},]`, false],
  [`[${text.replace('}', ',"expires":1}')},]`, false],
  [`[\n  // ${text}\n]`, false],
  [`[\n  # ${text}\n]`, false],
  [`[/*\n${text}\n*/]`, false],
  [`[/*\n${text}\n]`, false],
])('%j still has the entry: %s', (broken, expected) => {
  expect(searchBrokenJson(broken)(text)).toBe(expected);
});
