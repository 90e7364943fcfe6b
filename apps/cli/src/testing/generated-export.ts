// Generates CSV exports of known usage. The shares of their traits are chosen, and say nothing about real files.
import { SeededRandom } from '@tidemark/kernel/testing';

/** The same seed gives the same file. */
export function generateExport(seed: number) {
  const random = new SeededRandom(seed);
  const pick: Picker = (choices) => choices[Math.floor(random.fraction() * choices.length)]!;
  const traits = drawTraits(pick);
  const records = Array.from({ length: pick([2, 3, 7, 12, 55]) }, (_, at) => {
    const day = 1 + (at >> 1);
    const cost = traits.amount.round(random.fraction() * pick([9, 900, 9000, -90]));
    const cells = {
      request_id: `${pick([...'akz'])}${1000 + at}`,
      [traits.time]: traits.date.write(day),
      customer: pick<string>(['acme', 'Müller & Söhne', 'Hooli, Inc.', 'ops@example.com', '004711', 'Total Fitness']),
      service: pick(['api', 'cold storage']),
      units: pick(['1', '40', '4800']),
      cost: traits.amount.write(cost),
      note: pick(['', '', pick(['eu; us', 'a|b', '5" screen', 'two\nlines', '{"a":1,"b":2}', 'slow, then fine'])]),
    };
    return { day: `2026-04-${twoDigits(day)}`, customer: cells.customer, cost, cells };
  });
  const damaged = pick(records);
  // The quote belongs to the name, and the writer fails to escape it.
  if (traits.damage === 'open quote') damaged.customer = `"${damaged.customer}`;
  const lines = writeLines(traits, records, damaged);
  const whole = lines.join(traits.lineEnd);
  const text = traits.damage === 'cut' ? whole.slice(0, -pick([1, 2, 5, 12])) : whole + pick([traits.lineEnd, '']);
  const isLastCellCut = traits.damage === 'cut' && !whole.slice(text.length).includes(traits.delimiter);
  return { traits, records, text, isLastCellCut, bytes: pick(ENCODINGS)(text) };
}

export const SUM_CUSTOMER = 'All customers';

export type GeneratedExport = ReturnType<typeof generateExport>;
type Picker = <const T>(choices: readonly T[]) => T;
type Cells = Readonly<Record<string, string>>;
type Row = { readonly customer: string; readonly cost: number; readonly cells: Cells };

const twoDigits = (day: number): string => String(day).padStart(2, '0');
const DATES: readonly { order: string; write(day: number): string }[] = [
  { order: 'ymd', write: (day) => `2026-04-${twoDigits(day)}` },
  { order: 'ymd', write: (day) => `2026-04-${twoDigits(day)} 09:15:00.123456+00` },
  { order: 'ymd', write: (day) => `202604${twoDigits(day)}` },
  { order: 'ymd', write: (day) => String(Date.UTC(2026, 3, day)) },
  { order: 'mdy', write: (day) => `4/${day}/2026 2:15 PM` },
  { order: 'mdy', write: (day) => `April ${day}, 2026` },
  { order: 'dmy', write: (day) => `${twoDigits(day)}.04.26` },
  { order: 'dmy', write: (day) => `${twoDigits(day)}/Apr/2026:09:15:00 +0200` },
];
const AMOUNTS = [
  createNotation('point', 'en-US', 2, { useGrouping: false }),
  createNotation('point', 'en-US', 2, { style: 'currency', currency: 'USD', currencySign: 'accounting' }),
  createNotation('point', 'en-US', 0),
  createNotation('comma', 'de-DE', 2, { style: 'currency', currency: 'EUR' }),
  createNotation('comma', 'de-DE', 0),
];
const TITLES = [
  [['Usage report, April 2026'], []],
  [['# exported 2026-05-01'], ['# zone: UTC']],
  [['Usage'], ['Account', '4711'], ['Currency', 'USD']],
];
const ENCODINGS: readonly ((text: string) => Buffer)[] = [
  (text) => Buffer.from(text),
  (text) => Buffer.from(`\ufeff${text}`),
  (text) => Buffer.from(`\ufeff${text}`, 'utf16le'),
  (text) => Buffer.from(text.replaceAll('€', '\x80'), 'latin1'),
];

function createNotation(mark: string, locale: string, digits: number, options: Intl.NumberFormatOptions = {}) {
  const format = new Intl.NumberFormat(locale, { maximumFractionDigits: digits, ...options });
  return { mark, round: (cost: number) => Number(cost.toFixed(digits)), write: (cost: number) => format.format(cost) };
}

function drawTraits(pick: Picker) {
  const sometimes = <const T>(...choices: T[]) => pick([null, null, pick(choices)]);
  const id = pick(['request_id', null]);
  const time: string = pick(['time', 'Start time', '@timestamp']);
  const first = pick([true, false]) ? [time, 'customer'] : ['customer', time];
  const columns = [id, ...first, pick(['service', null]), pick(['units', null]), 'cost', pick(['note', null])];
  return {
    id,
    time,
    columns: columns.filter((name) => name !== null),
    delimiter: pick([',', ',', ';', '\t', '|']),
    lineEnd: pick(['\n', '\r\n']),
    date: pick(DATES),
    amount: pick(AMOUNTS),
    titles: sometimes(...TITLES) ?? [],
    layout: sometimes('quoted', 'spaced', 'trailing delimiter', 'repeated header', 'gaps'),
    footer: sometimes('labelled sum', 'bare sum', 'dated sum', 'remark'),
    damage: pick([null, pick(['bare delimiter', 'missing cell', 'open quote', 'cut', 'sorted', 'older part'])]),
  };
}

/** A damage that concerns a single row is done to `damaged`. */
function writeLines(traits: ReturnType<typeof drawTraits>, rows: readonly Row[], damaged: Row): string[] {
  const { columns, delimiter, layout, footer, damage } = traits;
  const needsQuotes = (cell: string) => layout === 'quoted' || cell.includes(delimiter) || /["\n]/.test(cell);
  const quote = (cell = '') => (needsQuotes(cell) ? `"${cell.replaceAll('"', '""')}"` : cell);
  const separator = layout === 'spaced' && delimiter !== '\t' ? `${delimiter} ` : delimiter;
  const join = (cells: readonly string[]) => cells.map(quote).join(separator);
  function writeRow(cells: Cells, names = columns): string {
    const written = names.map((name) => quote(cells[name]));
    const at = names.findLastIndex((name) => name === 'service' || name === 'customer');
    if (cells === damaged.cells && damage === 'bare delimiter') written[at] = `north${delimiter} south`;
    if (cells === damaged.cells && damage === 'open quote') written[names.indexOf('customer')] = damaged.customer;
    if (cells === damaged.cells && damage === 'missing cell') written.splice(at, 1);
    return written.join(separator) + (layout === 'trailing delimiter' ? delimiter : '');
  }

  const half = rows.length >> 1;
  const older = damage === 'older part' ? columns.filter((name) => name !== traits.id && name !== 'units') : columns;
  const lines = [join(older), ...rows.slice(0, half).map(({ cells }) => writeRow(cells, older))];
  if (layout === 'gaps') lines.push('');
  if (layout === 'repeated header' || damage === 'older part') lines.push(join(columns));
  lines.push(...rows.slice(half).map(({ cells }) => writeRow(cells)));
  if (damage === 'sorted') lines.sort();

  const cost = traits.amount.write(rows.reduce((sum, row) => sum + row.cost, 0));
  const date = { [traits.time]: traits.date.write(1) };
  if (footer === 'labelled sum') lines.push(writeRow({ cost, [columns[0]!]: 'Total' }));
  if (footer === 'bare sum') lines.push(writeRow({ cost }));
  if (footer === 'dated sum') lines.push(writeRow({ cost, ...date, customer: SUM_CUSTOMER }));
  if (footer === 'remark') lines.push('', 'Generated on 1 May 2026');
  return [...traits.titles.map(join), ...lines];
}
