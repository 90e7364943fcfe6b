// What totals cost: folding with and without them, a group that grows, and a filter on an indexed field.
//   node tools/bench/src/totals.ts [--quick]
import { figure, machineLine, printJson, printMarkdown } from './measure/report.ts';
import { WITHOUT_TOTALS, measureFoldCost } from './totals/fold-cost.ts';
import { FEW, measureGroupGrowth } from './totals/group-growth.ts';
import { measureIndexedFilter } from './totals/indexed-filter.ts';

const quick = process.argv.includes('--quick');
const [events, inOneGroup] = quick ? [30_000, 100_000] : [1_000_000, 10_000_000];
const count = (n: number) => n.toLocaleString('en');
console.log(machineLine());

const folds = await measureFoldCost(events);
const ratios = [...folds].map(([name, ms]) => ({ name, ms, ratio: ms / folds.get(WITHOUT_TOTALS)! }));
printMarkdown(
  [`Folding ${count(events)} events`, 'Seconds', 'Ratio'],
  ratios.map(({ name, ms, ratio }) => [name, figure(ms / 1000), figure(ratio)]),
);

const [few, many] = await measureGroupGrowth(inOneGroup);
printMarkdown(
  ['Events in one group', count(FEW), count(inOneGroup), 'Ratio'],
  [
    ['µs for an event', ...[1000 * few.eventMs, 1000 * many.eventMs, many.eventMs / few.eventMs].map(figure)],
    ['bytes of the total', ...[few.bytes, many.bytes, many.bytes / few.bytes].map(figure)],
  ],
);

const filters = await measureIndexedFilter(quick);
printMarkdown(
  ['Filter on an indexed field', 'Milliseconds'],
  [...[...filters.medians].map(([name, ms]) => [name, figure(ms)]), ['highest ratio', figure(filters.ratio)]],
);

printJson('totals', new Map([...folds, ...filters.medians]), Math.max(...ratios.map(({ ratio }) => ratio)));
