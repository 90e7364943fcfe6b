import { CHAIN_START, NO_LIFETIME, type Segment, type StreamLifetime } from '@tidemark/op-store';
import type { SegmentDraft } from '../read/segment.ts';
import { type CutFacts, type CutStep, nextStep, type Readings, SEGMENT_BYTES } from './cut-step.ts';
import type { Holder } from './due.ts';
import type { RetentionRule } from './rules.ts';

const ARCHIVES: RetentionRule = {
  streams: ['*'],
  ageMs: 1000,
  ops: Infinity,
  bytes: Infinity,
  deletes: false,
  idsMs: Infinity,
  snapshot: null,
};
const DELETES: RetentionRule = { ...ARCHIVES, deletes: true };

const SEGMENT: Segment = { after: 10n, last: 20n, ops: 10, bytes: 100, prev: CHAIN_START, chain: 'c', digest: 'd' };
const FILELESS: Segment = { ...SEGMENT, digest: null };
const SEQS = [11n, 20n];

const life = (changes: Partial<StreamLifetime>): StreamLifetime => ({
  ...NO_LIFETIME,
  floor: 10n,
  listed: 30n,
  keptOps: 20,
  keptBytes: 200,
  lookAt: 36n,
  ...changes,
});
const holder = (through: bigint): Holder => ({ kind: 'fold', name: 'fold', through, untilMs: null });
const draft = (ops: number, bytes = 0, gaps = 0): SegmentDraft =>
  ({ ops, bytes, burned: Array(gaps).fill([1n, 1n]) }) as SegmentDraft;
const read = (what: keyof Readings): CutStep => ({ kind: 'read', what });

/** Ops 11 to 30 are in two listed segments, 31 to 35 only in the database, and nothing is due. */
const IDLE: CutFacts = {
  life: life({}),
  rule: ARCHIVES,
  store: 'transactional',
  hasArchive: true,
  segmentOps: 10,
  head: 35n,
  aged: 0n,
  compared: null,
  isHeld: false,
  hasUnreadable: false,
  oldest: SEGMENT,
};
/** The oldest segment is due, was compared, and nobody needs it. */
const DUE: CutFacts = {
  ...IDLE,
  aged: 20n,
  newestOp: 21n,
  holders: [holder(20n)],
  compared: { segment: SEGMENT, seqs: SEQS },
};
const TWO_PHASE: CutFacts = { ...DUE, store: 'two_phase', unswept: 0n };
/** All listed segments are cut, and it is time to look for a full one. */
const LOOKING: CutFacts = { ...IDLE, life: life({ floor: 30n, lookAt: 35n }) };

const CUT: CutStep = { kind: 'cut', segment: SEGMENT, seqs: SEQS };
const DONE: CutStep = { kind: 'done' };

function without(facts: CutFacts, what: keyof Readings): CutFacts {
  const { [what]: _, ...rest } = facts;
  return rest;
}

type Row = readonly [title: string, facts: CutFacts, step: CutStep];
const check = (rows: readonly Row[]): void =>
  test.each(rows)('%s', (_, facts, step) => expect(nextStep(facts)).toEqual(step));

describe('before any cut', () => {
  check([
    [
      'LIF-10: an erasure that is not purged ends the work',
      { ...TWO_PHASE, unswept: 9n, life: life({ erasedThrough: 35n }) },
      { kind: 'erased' },
    ],
    ['a purged erasure does not', { ...DUE, life: life({ erasedThrough: 5n, listStart: 5n }) }, CUT],
    ['a two-phase store is asked for ops below its floor', without(TWO_PHASE, 'unswept'), read('unswept')],
    ['LIF-3: they are swept first', { ...TWO_PHASE, unswept: 9n }, { kind: 'sweep', last: 9n }],
    ['without them it cuts', TWO_PHASE, CUT],
  ]);
});

describe('the oldest segment', () => {
  const later: Segment = { ...SEGMENT, after: 11n };
  check([
    ['is read if the list ends above the floor', without(IDLE, 'oldest'), read('oldest')],
    ['is not read otherwise', without({ ...IDLE, life: life({ floor: 30n }) }, 'oldest'), DONE],
    ['is written again if a torn backup lacks it', { ...TWO_PHASE, oldest: null }, { kind: 'unlist_torn' }],
    [
      'is written again if a torn backup has only a later one',
      { ...TWO_PHASE, oldest: later },
      { kind: 'unlist_torn' },
    ],
    ['may be missing on a transactional store, where another relay was faster', { ...DUE, oldest: null }, DONE],
    [
      'is written again if it has no file and the rule archives now',
      { ...DUE, oldest: FILELESS },
      { kind: 'unlist_fileless', segment: FILELESS },
    ],
    ['stays while its last op is too young', { ...DUE, aged: 19n }, DONE],
    ['is cut when its last op is old enough', DUE, CUT],
    ['is cut when the later ones have the ops of the rule', { ...DUE, aged: 0n, rule: { ...ARCHIVES, ops: 10 } }, CUT],
    ['stays while they have fewer', { ...DUE, aged: 0n, rule: { ...ARCHIVES, ops: 11 } }, DONE],
    [
      'is cut when the later ones have the bytes of the rule',
      { ...DUE, aged: 0n, rule: { ...ARCHIVES, bytes: 100 } },
      CUT,
    ],
    ['LIF-3: is cut to its end if a cut of it broke off', { ...DUE, aged: 0n, life: life({ floor: 11n }) }, CUT],
    ['is not cut before the newest op was read', without(DUE, 'newestOp'), read('newestOp')],
    ['LIF-4: stays if it has the newest op', { ...DUE, newestOp: 20n }, DONE],
    ['is not cut before its holders were read', without(DUE, 'holders'), read('holders')],
    ['LIF-4: stays if one reader needs its last op', { ...DUE, holders: [holder(20n), holder(19n)] }, DONE],
    ['LIF-2: is compared before it is cut', { ...DUE, compared: null }, { kind: 'compare', segment: SEGMENT }],
    [
      'LIF-2: is compared if the last comparison was of another file',
      { ...DUE, compared: { segment: { ...SEGMENT, digest: 'other' }, seqs: SEQS } },
      { kind: 'compare', segment: SEGMENT },
    ],
    [
      'is deleted if it has no file and the rule deletes',
      { ...DUE, rule: DELETES, oldest: FILELESS },
      { kind: 'delete', segment: FILELESS },
    ],
    [
      'LIF-4: is not deleted while a reader needs it',
      { ...DUE, rule: DELETES, oldest: FILELESS, holders: [holder(0n)] },
      DONE,
    ],
    ['stays readable if it has a file, although the rule deletes now', { ...DUE, rule: DELETES }, CUT],
  ]);
});

describe('the next segment', () => {
  const aged: CutFacts = { ...LOOKING, aged: 31n };
  const longest = (one: SegmentDraft): CutFacts => ({ ...LOOKING, longestDraft: one });
  const written = (one: SegmentDraft): CutStep => ({ kind: 'write_segment', draft: one });
  check([
    ['is drafted up to the ops that are old enough', aged, read('agedDraft')],
    ['is written with one such op', { ...aged, agedDraft: draft(1) }, written(draft(1))],
    ['is never written without an op', { ...aged, agedDraft: draft(0) }, read('longestDraft')],
    ['must be full if all old ops are listed', { ...aged, aged: 30n }, read('longestDraft')],
    ['must be full while a reader holds the cut', { ...aged, isHeld: true }, read('longestDraft')],
    ['is not looked for before the noted head', { ...LOOKING, head: 34n }, DONE],
    ['is not looked for without an archive', { ...LOOKING, hasArchive: false }, DONE],
    ['is not looked for if the rule deletes only by age', { ...LOOKING, rule: DELETES }, DONE],
    ['is looked for if the rule deletes by ops', { ...LOOKING, rule: { ...DELETES, ops: 5 } }, read('longestDraft')],
    [
      'is looked for if the rule deletes by bytes',
      { ...LOOKING, rule: { ...DELETES, bytes: 5 } },
      read('longestDraft'),
    ],
    ['is written when it is full of ops', longest(draft(10)), written(draft(10))],
    ['is written when it is full of bytes', longest(draft(1, SEGMENT_BYTES)), written(draft(1, SEGMENT_BYTES))],
    ['is written when it is full of gaps', longest(draft(1, 0, 1000)), written(draft(1, 0, 1000))],
    ['is looked for again when it has doubled', longest(draft(2)), { kind: 'look_later', lookAt: 38n }],
    ['is looked for again when it may be full', longest(draft(9)), { kind: 'look_later', lookAt: 36n }],
    ['is looked for in every run if it ends at an unreadable op', { ...longest(draft(2)), hasUnreadable: true }, DONE],
  ]);
});
