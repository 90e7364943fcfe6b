// The time and memory of `tidemark invoice` for large months, on SQLite. Each invoice is checked against its events.
// Linux only.
//   node tools/bench/src/invoices.ts [--quick] [models] [cycle] [hourly] [years]
//
//   models  a month of 10,000 customers by day and four models
//   cycle   the same from the 10th to the 10th, which reads the days of two months
//   hourly  a month of 1,400 customers by hour
//   years   the 24th month of 10,000 customers, with all earlier months open. An invoice reads one group of the rollup
//           for each customer and month, however many events it has, so each has only one. The invoices 2 to 23 are
//           copies of the first with other periods; the 24th compares each of them with the total.
import { strict as assert } from 'node:assert';
import { execFile } from 'node:child_process';
import { readFileSync, writeFileSync } from 'node:fs';
import path from 'node:path';
import { parseArgs, promisify } from 'node:util';
import { decodeInvoice, encodeInvoice, fileNameOf } from '@tidemark/billing';
import type { WrittenTotal } from '@tidemark/tables';
import { readmeTotal } from './measure/readme-total.ts';
import { figure, machineLine, printMarkdown } from './measure/report.ts';
import { type Calls, Site, createCalls, listTimes, loadCalls } from './queries/site.ts';
import { thisBuild } from './whole-path/systems.ts';
import { peakBytesOf, usageOf } from './whole-path/usage.ts';

interface Case {
  readonly usage: WrittenTotal;
  readonly calls: Calls;
  readonly by: string;
  /** The number of the invoice that is measured. */
  readonly months: number;
  /** The options for a period that is no calendar month. */
  readonly range?: readonly string[];
}

const { values: flags, positionals: words } = parseArgs({
  options: { quick: { type: 'boolean' } },
  allowPositionals: true,
});
const scaled = (customers: number): number => (flags.quick ? customers / 100 : customers);
/** The first day of the month with this number, counted from 1. */
const startOfMonth = (number: number): string => new Date(Date.UTC(2024, number - 1)).toISOString();
const DAILY = readmeTotal('time', 'price');
const CASES: Readonly<Record<string, Case>> = {
  models: {
    usage: { ...DAILY, by: [...DAILY.by, 'model'] },
    calls: createCalls(listTimes(startOfMonth(1), 31, 24), scaled(10_000), 4, true),
    by: 'customer,model',
    months: 1,
  },
  cycle: {
    usage: { ...DAILY, by: [...DAILY.by, 'model'] },
    calls: createCalls(listTimes('2024-01-10T00:00:00Z', 31, 24), scaled(10_000), 4, true),
    by: 'customer,model',
    months: 1,
    range: ['--from', '2024-01-10', '--to', '2024-02-10'],
  },
  hourly: {
    usage: { ...DAILY, by: [{ field: 'time', every: 'hour' }, 'customer'] },
    calls: createCalls(listTimes(startOfMonth(1), 31 * 24, 1), scaled(1400), 1),
    by: 'customer',
    months: 1,
  },
  years: {
    usage: DAILY,
    calls: createCalls(
      Array.from({ length: 24 }, (_, nth) => startOfMonth(nth + 1)),
      scaled(10_000),
      1,
    ),
    by: 'customer',
    months: 24,
  },
};
/** Runs the built command, and prints its µs of CPU and its peak memory in KB as the last line of its errors. */
const RUN_COMMAND = `
  const { main } = await import(process.argv[1]);
  process.exitCode = await main(process.argv.slice(2));
  const status = process.getBuiltinModule('fs').readFileSync('/proc/self/status', 'utf8');
  const { user, system } = process.cpuUsage();
  console.error(String(user + system), /VmHWM:\\s*(\\d+)/.exec(status)[1]);`;

async function measure({ usage, calls, by, months, range }: Case): Promise<string[]> {
  const site = new Site();
  try {
    await site.start('sqlite', usage);
    const relay = await site.startService(build, 'relay');
    const folding = await site.startService(build, 'fold-worker');
    await loadCalls(relay, folding, calls);
    // The peak memory of a new worker is that of the invoices alone.
    await folding.stop();
    const fold = await site.startService(build, 'fold-worker');
    const folder = path.join(site.folder, 'invoices');
    const bill = (number: number) => {
      const bounds = range ?? ['--month', startOfMonth(number).slice(0, 7)];
      const period = [...bounds, ...(number === 1 ? ['--first'] : [])];
      const services = ['--relay', relay.endpoint, '--fold', fold.endpoint];
      const args = [COMMAND, 'invoice', 'calls', 'usage', folder, '--by', by, '--json', ...period, ...services];
      const options = { cwd: site.folder, env: { HOME: site.folder }, maxBuffer: 2 ** 28 };
      return promisify(execFile)(
        process.execPath,
        ['--input-type=module', '--eval', RUN_COMMAND, '--', ...args],
        options,
      );
    };
    if (months > 1) {
      await bill(1);
      copyFirstInvoice(folder, months - 1);
    }
    const startMs = performance.now();
    const foldStartUs = usageOf(fold).processorUs;
    const { stdout, stderr } = await bill(months);
    const seconds = (performance.now() - startMs) / 1000;
    const foldSeconds = (usageOf(fold).processorUs - foldStartUs) / 1e6;
    const rows = check(stdout, calls, by, startOfMonth(months));
    const [commandUs = 0, commandKb = 0] = stderr.trim().split('\n').at(-1)!.split(' ').map(Number);
    return [rows, seconds, commandUs / 1e6, commandKb / 1024, foldSeconds, peakBytesOf(fold) / 2 ** 20].map(figure);
  } finally {
    await site.stop();
  }
}

function copyFirstInvoice(folder: string, through: number): void {
  const first = decodeInvoice(readFileSync(path.join(folder, fileNameOf(1))));
  let previous = first.checksum;
  for (let number = 2; number <= through; number++) {
    const bounds = { from: startOfMonth(number), to: startOfMonth(number + 1) };
    const query = { ...first.header.query, from: bounds.from.slice(0, 10), to: bounds.to.slice(0, 10) };
    const rows = first.rows.map((row) => ({ ...row, period: `${query.from}/${query.to}` }));
    const bytes = encodeInvoice({ header: { ...first.header, number, previous, query, bounds }, rows });
    writeFileSync(path.join(folder, fileNameOf(number)), bytes);
    previous = decodeInvoice(bytes).checksum;
  }
}

/** Throws unless the rows have exactly the calls since `from`, and no adjustment. Returns their number. */
function check(output: string, calls: Calls, by: string, from: string): number {
  const nameOf = (record: object): string =>
    by
      .split(',')
      .map((field) => Reflect.get(record, field))
      .join();
  const expected = new Map<string, [count: number, cents: number]>();
  for (let nth = 0; nth < calls.count; nth++) {
    const call = calls.at(nth);
    if (call.time < from) continue;
    const [count, cents] = expected.get(nameOf(call)) ?? [0, 0];
    expected.set(nameOf(call), [count + 1, cents + call.cents]);
  }
  const lines = output.trim().split('\n');
  const rows = lines.map((line) => JSON.parse(line) as { count: number; sum: { price: number } });
  assert.equal(rows.length, expected.size);
  assert.deepEqual(new Map(rows.map((row) => [nameOf(row), [row.count, Math.round(100 * row.sum.price)]])), expected);
  return rows.length;
}

const names = words.length > 0 ? words : Object.keys(CASES);
for (const name of names) assert(name in CASES, `unknown case ${name}; choose from ${Object.keys(CASES).join(', ')}`);
console.log(machineLine());
const build = await thisBuild(undefined, ['relay', 'fold-worker', 'cli']);
const COMMAND = path.join(build.folder, 'dist/apps/cli/app.js');
const results: string[][] = [];
for (const name of names) {
  console.log(`measuring ${name}`);
  results.push([name, figure(CASES[name]!.calls.count), ...(await measure(CASES[name]!))]);
}
printMarkdown(
  ['Case', 'Events', 'Rows', 'Seconds', 'Command, s of CPU', 'Command, MB', 'Fold-worker, s of CPU', 'Fold-worker, MB'],
  results,
);
