import type { SeqRange, WatermarkState } from '@tidemark/views';
import * as fc from 'fast-check';
import { countOf } from './seq-ranges.ts';
import {
  cover,
  coverAll,
  emptyWatermark,
  isCovered,
  knows,
  knowsSeqs,
  raiseFloor,
  extendToHead,
  skip,
  topOf,
  union,
  unknownOf,
  withFloor,
} from './watermark.ts';

interface Step extends SeqRange {
  readonly nowMs: number;
}

/** Seqs 1 to 40 are few enough that ranges meet, overlap and repeat. */
const step: fc.Arbitrary<Step> = fc
  .record({ at: fc.integer({ min: 1, max: 40 }), length: fc.integer({ min: 1, max: 6 }), nowMs: fc.nat(1000) })
  .map(({ at, length, nowMs }) => ({ from: BigInt(at), to: BigInt(at + length - 1), nowMs }));
const steps = fc.array(step, { maxLength: 20 });

function covered(state: WatermarkState, range: SeqRange, nowMs = 0, rangesMax?: number): WatermarkState {
  const outcome = cover(state, range, nowMs, rangesMax);
  if (outcome.kind !== 'covered') throw new Error('refused');
  return outcome.state;
}

function fold(walk: readonly Step[]): WatermarkState {
  return walk.reduce((state, range) => covered(state, range, range.nowMs), emptyWatermark());
}

const state = steps.map(fold);

/** The same facts as a plain set of seqs. */
function model(walk: readonly SeqRange[]): Pick<WatermarkState, 'foldedThrough' | 'ahead'> {
  const seqs = new Set<bigint>();
  for (const { from, to } of walk) for (let seq = from; seq <= to; seq++) seqs.add(seq);
  let foldedThrough = 0n;
  while (seqs.has(foldedThrough + 1n)) foldedThrough++;
  const ahead: { from: bigint; to: bigint }[] = [];
  for (const seq of [...seqs].filter((one) => one > foldedThrough).sort((a, b) => Number(a - b))) {
    if (ahead.at(-1)?.to === seq - 1n) ahead.at(-1)!.to = seq;
    else ahead.push({ from: seq, to: seq });
  }
  return { foldedThrough, ahead };
}

describe('cover', () => {
  it('FLD-1: keeps the prefix and the ranges of the set of all covered seqs, in any order and with repeats', async () => {
    await fc.assert(
      fc.property(steps, (walk) => {
        const { foldedThrough, ahead } = fold(walk);
        expect({ foldedThrough, ahead }).toEqual(model(walk));
      }),
    );
  });

  it('FLD-1: does not depend on the order of arrival', async () => {
    const shuffled = steps.chain((walk) =>
      fc.tuple(fc.constant(walk), fc.shuffledSubarray(walk, { minLength: walk.length })),
    );
    await fc.assert(
      fc.property(shuffled, ([walk, other]) => {
        const [a, b] = [fold(walk), fold(other)];
        expect([b.foldedThrough, b.ahead]).toEqual([a.foldedThrough, a.ahead]);
      }),
    );
  });

  it('FLD-5: never moves the prefix back', async () => {
    await fc.assert(
      fc.property(state, step, (before, range) => {
        expect(covered(before, range).foldedThrough >= before.foldedThrough).toBe(true);
      }),
    );
  });

  it('FLD-2: has a hole for every unfolded seq below the last folded one', async () => {
    await fc.assert(
      fc.property(state, (known) => {
        const top = known.ahead.at(-1)?.to ?? known.foldedThrough;
        for (let seq = 1n; seq <= top; seq++) {
          const inHole = known.holes.some(({ from, to }) => from <= seq && seq <= to);
          expect(inHole).toBe(!isCovered(known, { from: seq, to: seq }));
        }
        expect(countOf(known.holes)).toBe(known.holes.reduce((sum, { from, to }) => sum + to - from + 1n, 0n));
      }),
    );
  });

  it('FLD-2: a hole keeps the time when it was first seen while it shrinks and splits', async () => {
    await fc.assert(
      fc.property(state, step, (before, range) => {
        for (const hole of covered(before, range, range.nowMs).holes) {
          const parent = before.holes.find(({ from, to }) => from <= hole.from && hole.to <= to);
          expect(hole.firstSeenMs).toBe(parent ? parent.firstSeenMs : range.nowMs);
        }
      }),
    );
  });

  it('FLD-2: with op 3 before op 2 the prefix waits at 1, then passes both', () => {
    const at1 = covered(emptyWatermark(), { from: 1n, to: 1n });
    const with3 = covered(at1, { from: 3n, to: 3n }, 7);
    expect(with3).toEqual({
      foldedThrough: 1n,
      ahead: [{ from: 3n, to: 3n }],
      holes: [{ from: 2n, to: 2n, firstSeenMs: 7 }],
      skipped: [],
      floor: 0n,
    });
    expect(covered(with3, { from: 2n, to: 2n })).toEqual({
      foldedThrough: 3n,
      ahead: [],
      holes: [],
      skipped: [],
      floor: 0n,
    });
  });

  it('FLD-2: a hole is only passed by covering it, never by time', () => {
    const held = covered(emptyWatermark(), { from: 2n, to: 2n }, 0);
    const later = covered(held, { from: 4n, to: 4n }, Number.MAX_SAFE_INTEGER);
    expect(later.foldedThrough).toBe(0n);
    expect(later.holes[0]).toEqual({ from: 1n, to: 1n, firstSeenMs: 0 });
  });

  it('FLD-2: a gap that a stored mark does not list becomes a hole, in order with the others', () => {
    const listed = { from: 3n, to: 3n, firstSeenMs: 7 };
    const stored = { ...emptyWatermark(), ahead: [2n, 4n].map((seq) => ({ from: seq, to: seq })), holes: [listed] };
    expect(covered(stored, { from: 6n, to: 6n }, 9).holes).toEqual([
      { from: 1n, to: 1n, firstSeenMs: 9 },
      listed,
      { from: 5n, to: 5n, firstSeenMs: 9 },
    ]);
  });

  it('returns the same mark if there is nothing to cover', () => {
    const held = covered(emptyWatermark(), { from: 2n, to: 2n });
    expect(coverAll(held, [], 9)).toBe(held);
  });

  it('works for the lowest and the highest seq: 1 and 2^63 - 1', () => {
    const top = 2n ** 63n - 1n;
    const ahead = covered(emptyWatermark(), { from: top, to: top }, 5);
    expect(ahead.holes).toEqual([{ from: 1n, to: top - 1n, firstSeenMs: 5 }]);
    expect(covered(ahead, { from: 1n, to: top - 1n }).foldedThrough).toBe(top);
  });

  it('refuses an empty range and a range below 1', () => {
    expect(() => cover(emptyWatermark(), { from: 2n, to: 1n }, 0)).toThrow();
    expect(() => cover(emptyWatermark(), { from: 0n, to: 1n }, 0)).toThrow();
  });
});

describe('the bound on ranges', () => {
  const full = [3n, 5n, 7n].reduce((known, seq) => covered(known, { from: seq, to: seq }), emptyWatermark());

  it('OPS-4: one more range is refused, and the state stays as it was', () => {
    expect(cover(full, { from: 9n, to: 9n }, 0, 3)).toEqual({ kind: 'at_bound' });
    expect(full.ahead).toHaveLength(3);
  });

  it('a cover that extends the prefix or a range, or joins two ranges, is accepted at and above the bound too', () => {
    expect(covered(full, { from: 1n, to: 1n }, 0, 3).foldedThrough).toBe(1n);
    expect(covered(full, { from: 8n, to: 8n }, 0, 3).ahead.at(-1)).toEqual({ from: 7n, to: 8n });
    expect(covered(full, { from: 8n, to: 8n }, 0, 2).ahead).toHaveLength(3);
    expect(covered(full, { from: 4n, to: 4n }, 0, 1).ahead).toHaveLength(2);
  });

  it('a new range is accepted up to the bound', () => {
    expect(covered(full, { from: 9n, to: 9n }, 0, 4).ahead).toHaveLength(4);
  });

  it('no covered seq is ever dropped', async () => {
    await fc.assert(
      fc.property(steps, (walk) => {
        let known = emptyWatermark();
        const taken: SeqRange[] = [];
        for (const range of walk) {
          const outcome = cover(known, range, 0, 2);
          if (outcome.kind === 'at_bound') continue;
          known = outcome.state;
          taken.push(range);
          expect(known.ahead.length).toBeLessThanOrEqual(2);
        }
        expect(known).toMatchObject(model(taken));
      }),
    );
  });
});

describe('union', () => {
  it('FLD-5: is commutative', async () => {
    await fc.assert(fc.property(state, state, (a, b) => expect(union(a, b)).toEqual(union(b, a))));
  });

  it('FLD-5: is associative', async () => {
    await fc.assert(
      fc.property(state, state, state, (a, b, c) => expect(union(a, union(b, c))).toEqual(union(union(a, b), c))),
    );
  });

  it('FLD-5: is idempotent, and the empty state adds nothing', async () => {
    await fc.assert(
      fc.property(state, (a) => {
        expect(union(a, a)).toEqual(a);
        expect(union(a, emptyWatermark())).toEqual(a);
      }),
    );
  });

  it('FLD-5: knows what both sides know, as if one worker had folded it all', async () => {
    await fc.assert(
      fc.property(steps, steps, (one, two) => {
        expect(union(fold(one), fold(two))).toMatchObject(model([...one, ...two]));
      }),
    );
  });

  it('FLD-2: a hole that both saw keeps the earlier time', () => {
    const one = covered(emptyWatermark(), { from: 3n, to: 3n }, 20);
    const two = covered(emptyWatermark(), { from: 5n, to: 5n }, 10);
    expect(union(one, two).holes).toEqual([
      { from: 1n, to: 2n, firstSeenMs: 10 },
      { from: 4n, to: 4n, firstSeenMs: 10 },
    ]);
  });

  it('keeps the higher floor', () => {
    expect(union({ ...emptyWatermark(), floor: 4n }, emptyWatermark()).floor).toBe(4n);
  });
});

/** Seqs 1 to 30 are few enough that ranges meet, overlap and repeat. */
const TOP = 30;

interface Change {
  readonly kind: 'cover' | 'skip' | 'sight' | 'floor';
  readonly from: number;
  readonly to: number;
  readonly nowMs: number;
}

const change: fc.Arbitrary<Change> = fc
  .record({
    kind: fc.constantFrom('cover', 'cover', 'skip', 'sight', 'floor' as const),
    at: fc.integer({ min: 1, max: TOP }),
    length: fc.integer({ min: 0, max: 5 }),
    nowMs: fc.nat(50),
  })
  .map(({ kind, at, length, nowMs }) => ({ kind, from: at, to: Math.min(TOP, at + length), nowMs }));
const changes = fc.array(change, { maxLength: 14 });

function taken(state: WatermarkState, { kind, from, to, nowMs }: Change): WatermarkState {
  const range = { from: BigInt(from), to: BigInt(to) };
  if (kind === 'skip') return skip(state, range, nowMs).state;
  if (kind === 'sight') return extendToHead(state, range.to, nowMs);
  // Floors are low, or nothing else would be left.
  if (kind === 'floor') return raiseFloor(state, BigInt(from >> 2));
  const outcome = cover(state, range, nowMs);
  if (outcome.kind === 'at_bound') throw new Error('no bound is near');
  return outcome.state;
}

const changed = (walk: readonly Change[]) => walk.reduce(taken, emptyWatermark());
const anyState = changes.map(changed);

/** The state of each seq: skipped, folded, or when it was first seen missing. */
function meaning(known: WatermarkState): Map<bigint, string | number> {
  const states = new Map<bigint, string | number>();
  for (let seq = 1n; seq <= BigInt(TOP); seq++) {
    const isIn = ({ from, to }: { from: bigint; to: bigint }) => from <= seq && seq <= to;
    const hole = known.holes.find(isIn);
    const isKnown = isCovered(known, { from: seq, to: seq });
    expect(hole !== undefined && isKnown).toBe(false);
    if (isKnown) states.set(seq, known.skipped.some(isIn) ? 'skipped' : 'folded');
    else if (hole) states.set(seq, hole.firstSeenMs);
  }
  return states;
}

/** The later of two meanings of a seq: unknown, missing (the earlier time), skipped, folded. */
function later(a: string | number | undefined, b: string | number | undefined): string | number | undefined {
  if (a === 'folded' || b === 'folded') return 'folded';
  if (a === 'skipped' || b === 'skipped') return 'skipped';
  return typeof a === 'number' && typeof b === 'number' ? Math.min(a, b) : (a ?? b);
}

describe('a watermark that knows skipped seqs, floors and holes at the end', () => {
  it('FLD-2: has for each seq the latest state that was recorded', async () => {
    await fc.assert(
      fc.property(changes, (walk) => {
        const states = new Map<bigint, string | number>();
        let [known, floor] = [emptyWatermark(), 0];
        for (const one of walk) {
          known = taken(known, one);
          const { kind, from, to, nowMs } = one;
          if (kind === 'floor') floor = Math.max(floor, from >> 2);
          const covers = kind === 'floor' ? [1, floor] : kind === 'sight' ? [1, 0] : [from, to];
          for (let seq = covers[0]!; seq <= covers[1]!; seq++) {
            const now = kind === 'skip' ? 'skipped' : 'folded';
            states.set(BigInt(seq), later(states.get(BigInt(seq)), now)!);
          }
          const top = kind === 'sight' ? BigInt(to) : topOf(known);
          for (let seq = 1n; seq <= top; seq++) if (!states.has(seq)) states.set(seq, nowMs);
        }
        expect([...meaning(known)]).toEqual([...states].sort(([a], [b]) => Number(a - b)));
        expect(known.floor).toBe(BigInt(floor));
      }),
    );
  });

  it('FLD-2: has sorted holes that do not overlap, and that touch only if they were first seen at different times', async () => {
    await fc.assert(
      fc.property(anyState, anyState, (a, b) => {
        for (const { holes } of [a, union(a, b)]) {
          for (const [i, hole] of holes.entries()) {
            expect(hole.from <= hole.to).toBe(true);
            const next = holes[i + 1];
            if (next === undefined) continue;
            expect(next.from > hole.to).toBe(true);
            if (next.from === hole.to + 1n) expect(next.firstSeenMs).not.toBe(hole.firstSeenMs);
          }
        }
      }),
    );
  });

  it('FLD-2: skipped seqs count as covered, and a later cover makes them folded', async () => {
    await fc.assert(
      fc.property(anyState, change, (before, one) => {
        for (const range of before.skipped) expect(isCovered(before, range)).toBe(true);
        if (one.kind !== 'cover') return;
        const states = meaning(taken(before, one));
        for (let seq = one.from; seq <= one.to; seq++) expect(states.get(BigInt(seq))).toBe('folded');
      }),
    );
  });

  it('FLD-5: never moves its prefix back, whatever is recorded', async () => {
    await fc.assert(
      fc.property(anyState, change, anyState, (before, one, other) => {
        expect(taken(before, one).foldedThrough >= before.foldedThrough).toBe(true);
        expect(union(before, other).foldedThrough >= before.foldedThrough).toBe(true);
      }),
    );
  });
});

describe('union of states with holes at the end, skips and floors', () => {
  it('FLD-5: takes the later state of each seq', async () => {
    await fc.assert(
      fc.property(anyState, anyState, (a, b) => {
        const [ofA, ofB, of] = [meaning(a), meaning(b), meaning(union(a, b))];
        for (let seq = 1n; seq <= BigInt(TOP); seq++) expect(of.get(seq)).toBe(later(ofA.get(seq), ofB.get(seq)));
        expect(union(a, b).floor).toBe(a.floor > b.floor ? a.floor : b.floor);
      }),
    );
  });

  it('FLD-5: is commutative, associative and idempotent, and the empty state adds nothing', async () => {
    await fc.assert(
      fc.property(anyState, anyState, anyState, (a, b, c) => {
        expect(union(a, b)).toEqual(union(b, a));
        expect(union(a, union(b, c))).toEqual(union(union(a, b), c));
        expect(union(a, a)).toEqual(a);
        expect(union(a, emptyWatermark())).toEqual(a);
      }),
    );
  });

  it('FLD-5: knows both sides and nothing more', async () => {
    await fc.assert(
      fc.property(anyState, anyState, (a, b) => {
        const both = union(a, b);
        expect([knows(both, a), knows(both, b), knowsSeqs(both, a), knowsSeqs(both, b)]).toEqual([
          true,
          true,
          true,
          true,
        ]);
        expect(knows(a, b)).toBe(knows(a, both));
      }),
    );
  });

  it('FLD-7: knows the seqs of another state if it covers each of them', async () => {
    await fc.assert(
      fc.property(anyState, anyState, (a, b) => {
        const seqs = Array.from({ length: TOP }, (_, i) => ({ from: BigInt(i + 1), to: BigInt(i + 1) }));
        expect(knowsSeqs(a, b)).toBe(seqs.every((seq) => isCovered(a, seq) || !isCovered(b, seq)));
      }),
    );
  });
});

test('FLD-1: of a page above the prefix, the ops that are still to be folded are those whose seqs are not covered', async () => {
  await fc.assert(
    fc.property(anyState, fc.uniqueArray(fc.integer({ min: 1, max: TOP })), (known, seqs) => {
      const ops = seqs
        .sort((a, b) => a - b)
        .map((seq) => ({ seq: BigInt(seq) }))
        .filter(({ seq }) => seq > known.foldedThrough);
      expect(unknownOf(known, ops)).toEqual(ops.filter(({ seq }) => !isCovered(known, { from: seq, to: seq })));
    }),
  );
});

test('a floor is never lowered', () => {
  const known = { ...emptyWatermark(), floor: 4n };
  expect([withFloor(known, 3n).floor, withFloor(known, 5n).floor]).toEqual([4n, 5n]);
});

describe('the bounds of a watermark', () => {
  it('FLD-2: above the bound on skipped ranges the lowest is forgotten, and counts as folded', () => {
    let known = emptyWatermark();
    for (const seq of [2n, 4n, 6n]) known = skip(known, { from: seq, to: seq }, 0, 2).state;
    expect(known.skipped).toEqual([
      { from: 4n, to: 4n },
      { from: 6n, to: 6n },
    ]);
    const { forgotten } = skip(known, { from: 8n, to: 9n }, 0, 2);
    expect(forgotten).toEqual([{ from: 4n, to: 4n }]);
    expect(isCovered(known, { from: 2n, to: 2n })).toBe(true);
  });

  it('OPS-4: at the bound on holes, no further one is added at the end of the stream', () => {
    let known = emptyWatermark();
    for (let head = 1n; head <= 9n; head++) known = extendToHead(known, head, Number(head), 3);
    expect(known.holes.map(({ from, to }) => [from, to])).toEqual([
      [1n, 1n],
      [2n, 2n],
      [3n, 3n],
    ]);
  });

  it('FLD-2: a seq at the end of a stream is first seen when the head includes it', () => {
    const first = extendToHead(emptyWatermark(), 2n, 10);
    const second = extendToHead(first, 3n, 90);
    expect(second.holes).toEqual([
      { from: 1n, to: 2n, firstSeenMs: 10 },
      { from: 3n, to: 3n, firstSeenMs: 90 },
    ]);
    const outcome = cover(second, { from: 4n, to: 4n }, 99);
    expect(outcome).toMatchObject({ kind: 'covered', state: { holes: second.holes } });
  });
});
