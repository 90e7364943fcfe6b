import { writeFileSync } from 'node:fs';
import path from 'node:path';
import { stepsOfPage } from '@tidemark/tools-services';
import type { Launcher } from './launcher.ts';
import { root } from './root.ts';

const CUSTOMERS = ['Ada', 'Bo', 'Cy'];

/** The fares are in cents here, so that the test's own sums are exact. */
export const RIDES = Array.from({ length: 300 }, (_, n) => ({
  id: `R-${n}`,
  customer: CUSTOMERS[(n * n + (n >> 2)) % CUSTOMERS.length]!,
  minutes: 1 + ((n * 7) % 89),
  cents: 10 + ((n * 131) % 2000),
}));

export const euros = (cents: number): string => `${Math.floor(cents / 100)}.${String(cents % 100).padStart(2, '0')}`;
export const sumOf = (numbers: readonly number[]): number => numbers.reduce((sum, one) => sum + one, 0);

/** The arguments of each command in the first steps of the guide to totals, with `init` before and a filter after. */
function commandsOfManual(): string[][] {
  const steps = stepsOfPage(root, 'docs/totals.md').flatMap(({ commands }) => commands.trim().split('\n'));
  const lines = ['init', ...steps, 'documents 0.rides --where {"customer":"Bo"}'];
  return lines.map((line) => line.replace(/^tidemark |docs\/examples\//g, '').split(' '));
}

/**
 * Runs the job of the manual in `folder`, from a CSV file to totals, and checks its answers. `begin` starts `tidemark`
 * there. The services still run afterwards.
 */
export async function runFirstJob(folder: string, begin: (args: readonly string[]) => Launcher): Promise<void> {
  const rows = RIDES.map(({ id, customer, minutes, cents }) => `${id},${customer},007,${minutes},${euros(cents)}\n`);
  writeFileSync(path.join(folder, 'rides.csv'), `ride_no,customer,station,minutes,fare\n${rows.join('')}`);
  const printed: string[] = [];
  for (const args of commandsOfManual()) {
    const launcher = begin(args);
    const fine = { code: 0, stderr: expect.stringMatching(/^(\d+ documents\n)?$/) };
    if (args[0] !== 'start') expect({ args, ...(await launcher.ended) }).toMatchObject(fine);
    printed.push(args[0] === 'start' ? (await launcher.says(/[^]*Try:/))[0] : (await launcher.ended).stdout);
  }
  const [init, add, total, start, ingest, totals = '', filtered = '', ...more] = printed;
  expect(more).toEqual([]);
  expect(init).toMatch(/^wrote \.env\n[^]*^wrote tables\/0\/tables\/events\.json$/m);
  expect(add).toBe(
    'id: ride_no (events with the same value count once)\n' +
      'string: ride_no, customer, station\nnumber: minutes, fare\nwrote tables/0/tables/rides.json\n',
  );
  expect(total).toMatch(/^wrote tables\/0\/tables\/rides\.json: added the total per_customer, revision 1\n/);
  expect(start).toMatch(/^settings from \.\/\.env: TIDEMARK_TABLES_DIR\n[^]*0\.events, 0\.rides\n/);
  expect(ingest).toMatch(/^accepted +300$/m);
  for (const customer of CUSTOMERS) {
    const own = RIDES.filter((ride) => ride.customer === customer);
    const [minutes, fare] = [sumOf(own.map((ride) => ride.minutes)), euros(sumOf(own.map((ride) => ride.cents)))];
    expect(totals).toMatch(new RegExp(`^${customer} .* ${own.length} +${minutes} +${fare}$`, 'm'));
  }
  const ofBo = RIDES.filter(({ customer }) => customer === 'Bo').map(({ id }) => id);
  expect(filtered.match(/^R-\d+/gm)?.sort()).toEqual(ofBo.sort());
  expect(filtered).toContain('"station":"007"');
}
