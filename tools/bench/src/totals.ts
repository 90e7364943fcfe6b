// What totals cost while events are folded, whether a total slows down as its group grows, and whether a filter on an
// indexed member slows down as its table grows.
//   node tools/bench/src/totals.ts [--quick]
import { printJson, printTable } from './measure/report.ts';
import { WITHOUT_TOTALS, measureFoldCost } from './totals/fold-cost.ts';
import { FEW, measureGroupGrowth } from './totals/group-growth.ts';
import { measureIndexedFilter } from './totals/indexed-filter.ts';

const quick = process.argv.includes('--quick');

const events = quick ? 10_000 : 1_000_000;
const folds = await measureFoldCost(events, quick ? 1 : 3);
printTable(`${events} events folded (goal: at most 1.5 x the time without totals)`, folds, WITHOUT_TOTALS);
printJson('totals-fold', folds, Math.max(...folds.values()) / folds.get(WITHOUT_TOTALS)!);

const many = quick ? 30_000 : 10_000_000;
const [small, large] = await measureGroupGrowth(many);
const growth = new Map([
  [`group of ${FEW}`, 1000 * small.eventMs],
  [`group of ${many}`, 1000 * large.eventMs],
]);
printTable('1000 more events of one group (goal: time and size within 1.3 x)', growth, `group of ${FEW}`);
console.log(`The total has ${small.bytes} and ${large.bytes} bytes.\n`);
printJson('totals-growth', growth, Math.max(large.eventMs / small.eventMs, large.bytes / small.bytes));

const filters = await measureIndexedFilter(quick);
console.log('\nA filter on an indexed member (goal: among many records within 2 x of the time among few)');
for (const [name, ms] of filters.medians) console.log(`${name}: ${ms.toFixed(3)} ms`);
printJson('totals-filter', filters.medians, filters.ratio);
process.exit();
