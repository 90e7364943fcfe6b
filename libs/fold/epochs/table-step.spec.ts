import type { FoldRules } from '@tidemark/tables';
import { type MarkNotes, NOTHING_FOLDED, NO_NOTES, type StoredMark } from '@tidemark/views';
import { MemoryTables, aTotal } from '../testing/totals.ts';
import { StreamRevisions } from '../code/stream-revisions.ts';
import {
  type BuildEvent,
  type StreamEpochFacts,
  type TableFacts,
  findLastCopy,
  findObstacle,
  mayLackOps,
  nextTableStep,
} from './table-step.ts';

const S = '0.events';

/** Each letter of `names` is a total. */
function file(revision: number, names: string, more: Partial<FoldRules> = {}): FoldRules {
  return { table: 'events', revision, indexed: [], totals: Array.from(names, (name) => aTotal(name)), ...more };
}

function worker(rules: FoldRules, reducer = 0): StreamRevisions {
  return new StreamRevisions(new Map([['event', reducer]]), new MemoryTables().put(S, rules));
}

function mark(revision: number, names: string, notes: Partial<MarkNotes> = {}, reducer = 0): StoredMark {
  const revisions = worker(file(revision, names), reducer).next(S);
  return { epoch: 1, version: 1, watermark: NOTHING_FOLDED, revisions, notes: { ...NO_NOTES, ...notes } };
}

function stream(shown: StoredMark, build: StoredMark | null = null, floor = 0n): StreamEpochFacts {
  return { stream: S, shown, build, floor };
}

const CAUGHT_UP = { caughtUp: { through: 9n, lacking: 0 } };
const OLD = mark(1, 'a');
const BUILDING = mark(3, 'ab');
const READY = mark(3, 'ab', CAUGHT_UP);
const TELLING = mark(3, 'ab', { ...CAUGHT_UP, voidsAt: 9n });
const DAMAGED = mark(3, 'ab', { caughtUp: { through: 9n, lacking: 2 } });
const ERASURE = mark(3, 'ab', { erasedThrough: 5n });
const RESTORED = { shown: mark(1, 'a', { needsRebuild: true }), wasLogRestored: true };
const UNDO = { build: mark(3, 'a', CAUGHT_UP), wanted: worker(file(3, 'a')) };
const REVERTED = { wanted: worker(file(1, 'a')) };
const UNABLE = stream(OLD, null, 5n);
const RENAMED = mark(3, 'b', CAUGHT_UP);

/** By default, a build that adds the total b has caught up. */
function table(facts: Partial<TableFacts>, others: StreamEpochFacts[] = []): TableFacts {
  return { ...stream(OLD), build: READY, others, wanted: worker(file(3, 'ab')), wasLogRestored: false, ...facts };
}

const CASES: Record<BuildEvent, [string, Partial<TableFacts>, StreamEpochFacts[], string][]> = {
  caught_up: [
    ['an unsplit table', {}, [], 'switch'],
    ['all are ready', {}, [stream(OLD, READY, 5n)], 'switch'],
    ['another is building', {}, [stream(OLD, BUILDING)], 'wait behind'],
    ['another has not begun', {}, [stream(OLD)], 'wait behind'],
    ['another builds an earlier revision', {}, [stream(OLD, mark(2, 'ab', CAUGHT_UP))], 'wait behind'],
    ['another builds other totals', {}, [stream(OLD, RENAMED)], 'wait behind'],
    ['another cannot begin', {}, [UNABLE], 'abandon other_stream'],
    ['a told void and a newer build', { build: TELLING }, [stream(OLD, mark(4, 'c', CAUGHT_UP))], 'switch'],
    ['a told void that another has undone', { build: TELLING }, [stream(mark(4, 'a'))], 'switch'],
    ['another has switched', { build: DAMAGED }, [stream(READY), UNABLE], 'switch'],
    ['another has switched and removed a total', {}, [stream(mark(4, 'b'))], 'switch'],
    ['another has switched to fewer totals', { shown: mark(1, 'abc') }, [stream(READY), UNABLE], 'switch'],
    ['another has undone the change', {}, [stream(mark(4, 'a'))], 'abandon overtaken'],
    ['another has other totals', {}, [stream(mark(3, 'c'))], 'abandon overtaken'],
    ['another has removed an old total', { shown: mark(1, 'ac') }, [stream(mark(4, 'a'))], 'abandon overtaken'],
    ['another had these totals before', {}, [stream(mark(2, 'ab'))], 'wait behind'],
    [
      'another can remove a total',
      { wanted: worker(file(3, 'ab', { discard: ['c'] })) },
      [stream(mark(1, 'abc'), null, 5n)],
      'wait behind',
    ],
    [
      'a build keeps another from removing a total',
      { wanted: worker(file(2, 'a', { discard: ['c'] })) },
      [stream(mark(1, 'ac'), mark(2, 'ac', CAUGHT_UP), 5n)],
      'abandon other_stream',
    ],
    [
      'another can remove a total after its outdated build',
      { wanted: worker(file(3, 'ab', { discard: ['c'] })) },
      [stream(mark(1, 'abc'), mark(2, 'abcd', CAUGHT_UP), 5n)],
      'wait behind',
    ],
    ['a last copy that is not noted yet', { build: RENAMED, floor: 5n }, [stream(OLD, RENAMED)], 'wait held_back'],
    ['damage', { build: DAMAGED }, [], 'wait held_back'],
    ['damage in another', {}, [stream(OLD, DAMAGED)], 'wait held_back'],
    ['a last copy in another', { build: RENAMED }, [stream(OLD), stream(OLD, RENAMED, 5n)], 'wait held_back'],
    ['a reverted file', REVERTED, [stream(OLD)], 'abandon unwanted'],
    ['a reverted file and a build of other totals', REVERTED, [stream(OLD, RENAMED)], 'abandon unwanted'],
    ['a reverted file and a newer build', REVERTED, [stream(OLD, mark(4, 'c'))], 'wait behind'],
    ['a reverted file and a repair', { ...REVERTED, shown: BUILDING }, [stream(OLD)], 'switch'],
    ['a file with a lower revision', { wanted: worker(file(2, 'ab')) }, [stream(OLD)], 'abandon unwanted'],
    ['a file with other totals', { wanted: worker(file(3, 'c')) }, [stream(OLD)], 'abandon unwanted'],
    ['a newer file', { wanted: worker(file(4, 'c')) }, [stream(OLD)], 'wait behind'],
    ['an undo while the change may be shown', UNDO, [stream(OLD, mark(2, 'ab'), 5n)], 'wait behind'],
    ['an undo beside a repair', UNDO, [stream(OLD, OLD, 5n)], 'switch'],
    ['an undo that another has made', UNDO, [stream(UNDO.build), stream(OLD)], 'wait behind'],
    ['an undo that another has passed', UNDO, [stream(mark(4, 'c'))], 'switch'],
    ['only new reducers', { build: mark(3, 'a', CAUGHT_UP, 1) }, [stream(OLD)], 'switch'],
    ['new reducers and totals', { build: mark(3, 'ab', CAUGHT_UP, 1) }, [stream(OLD)], 'wait behind'],
    ['an erasure', { build: ERASURE }, [UNABLE], 'switch'],
    ['a restore', { ...RESTORED, ...UNDO }, [stream(OLD)], 'switch'],
    ['a restore and new totals', RESTORED, [stream(OLD)], 'wait behind'],
    ['a restore and damage', RESTORED, [stream(OLD, DAMAGED)], 'switch'],
  ],
  outdated: [
    ['an unsplit table', {}, [], 'abandon outdated'],
    ['all are ready', {}, [stream(OLD, READY), stream(mark(2, 'ab'), null, 5n)], 'finish switching'],
    ['ours is building', { build: BUILDING }, [stream(OLD, READY)], 'abandon outdated'],
    ['another has switched', { build: BUILDING }, [stream(READY)], 'finish switching'],
    ['another has undone the change', {}, [stream(mark(4, 'a'))], 'abandon outdated'],
    ['newer reducers', { wanted: worker(file(3, 'ab'), 1) }, [stream(READY)], 'abandon outdated'],
  ],
  cancel: [
    ['another is held back', {}, [stream(OLD, DAMAGED)], 'abandon operator'],
    ['all are ready', {}, [stream(OLD, READY)], 'finish switching'],
    ['all are ready with the same totals', UNDO, [stream(OLD, UNDO.build)], 'abandon operator'],
    ['an erasure', { build: ERASURE }, [], 'finish erasure'],
  ],
};

describe.each(Object.keys(CASES) as BuildEvent[])('the step after the event %s', (event) => {
  it.each(CASES[event])('FLD-7: %s', (_, facts, others, expected) => {
    const step = nextTableStep(table(facts, others), event);
    expect(step.kind === 'switch' ? step.kind : `${step.kind} ${step.why}`).toBe(expected);
  });
});

test('FLD-7: a switch names the streams that need only its revision', () => {
  const facts = table(UNDO, [stream(OLD, UNDO.build), UNABLE]);
  expect(nextTableStep(facts, 'caught_up')).toEqual({ kind: 'switch', unchanged: [UNABLE] });
});

const LAST_COPY = { why: 'last_copy', kinds: ['a'] };

test.each([
  ['a new total', file(3, 'ab'), null, 'complete', null],
  ['a new total after a deletion', file(3, 'ab'), null, 'ops_deleted', { why: 'ops_deleted' }],
  ['a running build', file(3, 'ab'), BUILDING, 'ops_deleted', null],
  ['an outdated build', file(4, 'ab'), BUILDING, 'ops_deleted', { why: 'ops_deleted' }],
  ['an unchanged revision', file(1, 'ab'), null, 'ops_deleted', null],
  ['unchanged totals', file(3, 'a'), null, 'ops_deleted', null],
  ['a removal', file(4, ''), null, 'complete', null],
  ['a removal after a deletion', file(4, ''), null, 'ops_deleted', LAST_COPY],
  ['a removal after damage', file(4, ''), DAMAGED, 'complete', LAST_COPY],
  ['a confirmed removal', file(4, '', { discard: ['a'] }), null, 'ops_deleted', null],
] as const)('TOT-4: the obstacle for %s', (_, rules, build, log, obstacle) => {
  expect(findObstacle(rules, { shown: OLD, build }, log)).toEqual(obstacle);
});

test('TOT-4: a last copy counts the ops that were deleted after an erasure, until the build has noted it', () => {
  const lastCopy = { kinds: ['a'], ops: 3 };
  const find = (notes: Partial<MarkNotes>) => findLastCopy(stream(OLD, mark(3, 'b', notes), 5n), worker(file(3, 'b')));
  expect(find({ erasedThrough: 2n })).toEqual(lastCopy);
  expect(find({ caughtUp: { ...CAUGHT_UP.caughtUp, lastCopy } })).toBeNull();
});

test.each<[string, Partial<TableFacts>, boolean]>([
  ['a change', { wasLogRestored: true }, false],
  ['a first total', { shown: mark(0, '') }, false],
  ['an erasure', { build: ERASURE }, true],
  ['a restore', RESTORED, true],
  ['a flag without a restore', { ...RESTORED, wasLogRestored: false }, false],
  ['a late op', { ...RESTORED, shown: mark(1, 'a', { needsRebuild: true, isOnlyLate: true }) }, false],
  ['a switch that has begun', { others: [stream(READY)] }, true],
  ['an empty view', { shown: { ...OLD, revisions: worker(file(1, '', { documents: false })).next(S) } }, true],
])('FLD-7: whether the build for %s may lack ops', (_, facts, expected) => {
  expect(mayLackOps(table(facts))).toBe(expected);
});
