import { Fault } from '@tidemark/kernel';
import { systemSleeper } from '@tidemark/service-kit';
import type { FoldRules } from '@tidemark/tables';
import type { FieldIndex } from '@tidemark/views';
import { parseField } from '@tidemark/wire';
import { IndexKeeper } from './indexes.ts';

const STATUS = { kind: 'item', field: 'status' };

const rides = (...members: string[]): FoldRules => ({
  table: 'rides',
  revision: 0,
  indexed: members.map((member) => parseField(member)!),
  totals: [],
});

/** The store gives these answers first. */
function keeperOf(...answers: ('busy' | 'unsupported' | Fault)[]) {
  const rules = new Map<string, FoldRules>();
  const asked: (readonly FieldIndex[])[] = [];
  const warned: object[] = [];
  const told: string[] = [];
  const declared = [STATUS];
  const setIndexes = async (indexes: readonly FieldIndex[]) => {
    asked.push(indexes);
    const answer = answers.shift() ?? 'done';
    if (answer instanceof Fault) throw answer;
    return answer;
  };
  const keeper = new IndexKeeper({
    views: { setIndexes },
    declared,
    tables: { all: () => rules },
    sleeper: systemSleeper,
    log: { info: (_, message) => void told.push(message), warn: (fields) => void warned.push(fields) },
  });
  return { keeper, rules, declared, asked, warned, told, tick: () => keeper.tick(new AbortController().signal) };
}

test('FLD-8: the indexes of reducers and tables are set once, and again when a table changes them', async () => {
  const { rules, asked, tick } = keeperOf();
  await tick();
  await tick();
  rules.set('0.rides', rides('/pay/method')).set('7.rides', rides('/pay/method'));
  await tick();
  rules.clear();
  await tick();
  expect(asked).toEqual([[STATUS], [STATUS, { kind: 'rides', field: '/pay/method' }], [STATUS]]);
});

test('FLD-8: indexes that could not be set are a warning, and are tried until they are set', async () => {
  const { keeper, asked, warned, tick } = keeperOf(new Fault('misconfigured', 'must be owner'), 'busy');
  await tick();
  expect(keeper.warnings()).toEqual([expect.stringContaining('filters still work but may be slow')]);
  expect(warned).toEqual([{ indexes: [STATUS], reason: 'must be owner' }]);
  for (let ticks = 0; ticks < 3; ticks++) await tick();
  expect([asked.length, keeper.warnings()]).toEqual([3, []]);
});

test('FLD-8: a store without indexes warns until none is declared, and never calls one ready', async () => {
  const { keeper, declared, warned, told, tick } = keeperOf('unsupported', 'unsupported');
  await tick();
  await tick();
  expect([keeper.warnings(), warned.length]).toEqual([[expect.stringContaining('has no indexes')], 1]);
  declared.pop();
  await tick();
  expect([keeper.warnings(), told]).toEqual([[], []]);
});
