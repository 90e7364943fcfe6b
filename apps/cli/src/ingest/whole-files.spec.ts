// Takes generated exports through the proposal of a table and the import, and compares what is stored with their usage.
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import os from 'node:os';
import path from 'node:path';
import { amountOf, decimalText } from '@tidemark/fold/decimal';
import { json, listenPlainly } from '@tidemark/service-kit/plain';
import { readJson, readTime } from '@tidemark/wire';
import { Problem } from '../kit/terminal.ts';
import { proposeFromFile } from '../table/from-file.ts';
import { type GeneratedExport, generateExport, SUM_CUSTOMER } from '../testing/generated-export.ts';
import { type Printed, printedBy } from '../testing/printed.ts';

const FILES = 300;

const folder = mkdtempSync(path.join(os.tmpdir(), 'tidemark-whole-files-'));
const file = path.join(folder, 'usage.csv');
let server: Awaited<ReturnType<typeof listenPlainly>>;
let table: object | null;
/** A repeated import sends equal records, which count once. */
const stored = new Set<string>();

beforeAll(async () => {
  server = await listenPlainly({ host: '127.0.0.1', port: 0 }, actAsIngest, Infinity);
});
afterAll(async () => {
  await server.close();
  rmSync(folder, { recursive: true });
});

test('a generated file is misread only with a failure, a warning, or a cause that the guide names', async () => {
  const verdicts: string[] = [];
  for (let seed = 1; seed <= FILES; seed++) {
    const generated = generateExport(seed);
    const printed = await importAsAdvised(generated);
    const verdict = judge(generated, printed);
    if (verdict === 'silently wrong' || verdict === 'needless warning')
      throw new Error([`seed ${seed}: ${verdict}`, generated.text, printed.stderr, ...stored].join('\n'));
    verdicts.push(verdict);
  }
  // An import that refused every file would misread none. A third of the files have neither damage nor a footer.
  expect(verdicts.filter((verdict) => verdict === 'exact').length).toBeGreaterThan(FILES / 4);
}, 120_000);

async function actAsIngest(request: IncomingMessage, body: Buffer | null) {
  if (request.method === 'GET') return json(JSON.stringify({ tables: [table] }));
  const records = String(body).trim().split('\n');
  const isDryRun = request.url?.includes('validate');
  if (!isDryRun) records.forEach((record) => stored.add(record));
  const outcome = isDryRun ? { valid: true } : { ok: true };
  return json(JSON.stringify({ results: records.map((_, at) => ({ index: at + 1, ...outcome })) }));
}

/** Acts as a user who knows the file, but gives an option only after a failure has named it. */
async function importAsAdvised({ bytes, traits }: GeneratedExport): Promise<Printed> {
  writeFileSync(file, bytes);
  table = null;
  stored.clear();
  const known = Object.entries({ encoding: 'windows-1252', decimal: traits.amount.mark, dates: traits.date.order });
  const options: Record<string, string> = {};
  for (;;) {
    const printed = await proposeAndImport(traits, options);
    const advised = known.find(([name]) => !(name in options) && printed.stderr.includes(`--${name}`));
    if (printed.code === 0 || advised === undefined) return printed;
    options[advised[0]] = advised[1];
  }
}

async function proposeAndImport({ id, time }: GeneratedExport['traits'], options: object): Promise<Printed> {
  const stderr = jest.spyOn(process.stderr, 'write').mockReturnValue(true);
  try {
    const proposing = { table: 'events', id: [id ?? 'whole-row'], allowMissingIds: false, ...options };
    const usage = { by: [{ field: time, every: 'day' }, 'customer'], sum: ['cost'] };
    table ??= { ...(await proposeFromFile(file, proposing)).members, name: 'events', totals: { usage } };
  } catch (error) {
    if (!(error instanceof Problem)) throw error;
    return { code: 1, stdout: '', stderr: error.message };
  } finally {
    stderr.mockRestore();
  }
  const args = Object.entries(options).map(([name, value]) => `--${name}=${value}`);
  return printedBy(['ingest', file, '--ingest', server.url, '--accept=overlap', ...args]);
}

function judge({ traits, records, isLastCellCut }: GeneratedExport, { code, stderr }: Printed) {
  const { damage, delimiter, id, time } = traits;
  const claimsDamage =
    /this row has \d+ cells, but line/.test(stderr) || (id !== null && /are skipped as titles/.test(stderr));
  if (damage === null && claimsDamage) return 'needless warning';
  if (code !== 0) return 'fails';
  const unexpected = Array.from(stored, (record) => readUsage(record, time));
  if (unexpected.includes(null)) return 'fails its invoice';
  const missing = [];
  for (const record of records) {
    const at = unexpected.indexOf(`${record.customer} ${record.day} ${record.cost}`);
    if (at < 0) missing.push(record);
    else unexpected.splice(at, 1);
  }
  if (missing.length === 0 && unexpected.length === 0) return 'exact';
  if (damage === 'open quote' && /warning: a quote is not closed/.test(stderr)) return 'warns';

  // Each limit excuses only the rows that it concerns, and none excuses a lost row.
  const misread = unexpected.filter((usage) => !usage?.startsWith(SUM_CUSTOMER));
  const unexplained = missing
    .filter(({ cells }) => delimiter === ';' || !/^\d\.\d{3}$/.test(cells.cost))
    .filter((record) => !isLastCellCut || record !== records.at(-1));
  return unexplained.length === 0 && misread.length === missing.length ? 'known limit' : 'silently wrong';
}

/** Reads a record as a total does. Returns null if it lacks a customer, a time or an amount. */
function readUsage(record: string, timeField: string): string | null {
  const { customer, cost = null, [timeField]: written = null } = JSON.parse(record);
  const amount = amountOf(readJson(JSON.stringify(cost)));
  const time = readTime(String(written));
  if (!customer || amount === null || time === null) return null;
  return `${customer} ${new Date(time.wallMs).toISOString().slice(0, 10)} ${Number(decimalText(amount))}`;
}
