import * as fc from 'fast-check';
import { BurnedMemory, BurnedSeqs, type SeqRange, type HoleGroup, groupsOf, type ShownOp } from './holes.ts';

const SEQS = 60n;
const aRange = fc.tuple(fc.bigInt(1n, SEQS), fc.bigInt(0n, 9n)).map(([from, length]) => ({ from, to: from + length }));

/** The same, seq by seq. */
function unknownOf(known: ReadonlySet<bigint>, { from, to }: SeqRange): bigint[] {
  return seqsOf([{ from, to }]).filter((seq) => !known.has(seq));
}

function seqsOf(ranges: readonly SeqRange[]): bigint[] {
  return ranges.flatMap(({ from, to }) => Array.from({ length: Number(to - from) + 1 }, (_, i) => from + BigInt(i)));
}

describe('the burned seqs of a stream', () => {
  it('RLY-9: are known one by one, whatever ranges they came in', async () => {
    await fc.assert(
      fc.property(fc.array(aRange, { maxLength: 30 }), aRange, (added, asked) => {
        const burned = new BurnedSeqs();
        for (const range of added) burned.add(range);
        const known = new Set(seqsOf(added));
        expect(seqsOf(burned.unknown(asked))).toEqual(unknownOf(known, asked));
        const around = burned.around(asked.from);
        expect(around !== null).toBe(known.has(asked.from));
        if (around === null) return;
        // The whole of it, and no more.
        expect(seqsOf([around]).every((seq) => known.has(seq))).toBe(true);
        expect([known.has(around.from - 1n), known.has(around.to + 1n)]).toEqual([false, false]);
      }),
    );
  });

  it('RLY-9: take one range for each run, however it grew', async () => {
    await fc.assert(
      fc.property(fc.array(aRange, { minLength: 1, maxLength: 30 }), (added) => {
        const burned = new BurnedSeqs();
        for (const range of added) burned.add(range);
        const known = new Set(seqsOf(added));
        const starts = [...known].filter((seq) => !known.has(seq - 1n));
        expect(burned.ranges).toBe(starts.length);
      }),
    );
  });

  it('RLY-9: of a million in one run are one range, also when they came by the hundred', () => {
    const burned = new BurnedSeqs();
    for (let from = 2n; from < 1_000_002n; from += 99n) burned.add({ from, to: from + 98n });
    expect(burned.ranges).toBe(1);
    expect(burned.around(7n)).toEqual({ from: 2n, to: 1_000_099n });
  });

  it('RLY-9: forgotten by half are those below', () => {
    const burned = new BurnedSeqs();
    for (let seq = 2n; seq <= 20n; seq += 2n) burned.add({ from: seq, to: seq });
    burned.halve();
    expect(burned.ranges).toBe(5);
    expect([burned.around(10n), burned.around(12n)]).toEqual([null, { from: 12n, to: 12n }]);
    burned.add({ from: 100n, to: 100n });
    expect(burned.around(100n)).toEqual({ from: 100n, to: 100n });
  });
});

describe('the burned seqs of many streams', () => {
  const everySecond = (memory: BurnedMemory, stream: string, ranges: number): void => {
    for (let i = 1; i <= ranges; i++) memory.add(stream, { from: BigInt(i * 2), to: BigInt(i * 2) });
  };
  const knows = (memory: BurnedMemory, stream: string, seq: bigint) => memory.of(stream).around(seq) !== null;

  it('RLY-9: stay within their bounds; the stream not read for longest is forgotten first', () => {
    const memory = new BurnedMemory(10, 100);
    for (const stream of ['a', 'b', 'c']) everySecond(memory, stream, 30);
    expect(knows(memory, 'a', 2n)).toBe(true);
    everySecond(memory, 'd', 30);
    expect(['a', 'b', 'c', 'd'].map((stream) => knows(memory, stream, 2n))).toEqual([true, false, true, true]);
    expect(memory.ranges).toBe(90);
  });

  it('RLY-9: of one stream alone stay within the bound too, the higher ones longer', () => {
    const memory = new BurnedMemory(10, 100);
    everySecond(memory, 'a', 250);
    expect(memory.ranges).toBeLessThanOrEqual(100);
    expect(memory.ranges).toBeGreaterThanOrEqual(50);
    expect([knows(memory, 'a', 2n), knows(memory, 'a', 500n)]).toEqual([false, true]);
  });

  it('OPS-4: of more streams than are remembered are forgotten', () => {
    const memory = new BurnedMemory(2, 100);
    for (const stream of ['a', 'b', 'c']) everySecond(memory, stream, 1);
    expect(['a', 'b', 'c'].map((stream) => knows(memory, stream, 2n))).toEqual([false, true, true]);
    expect(memory.ranges).toBe(2);
  });
});

function shownAt(...seqs: readonly number[]): ShownOp[] {
  return seqs.map((seq) => ({ seq: BigInt(seq), bytes: 100 }));
}

function groups(after: bigint, shown: readonly ShownOp[], burned = new BurnedSeqs(), longRuns = false): HoleGroup[] {
  return [...groupsOf(after, shown, burned, longRuns)];
}

describe('the holes of a page', () => {
  it('RLY-9: are judged 99 at a time, with a witness above them', () => {
    const [first, second, ...rest] = groups(0n, shownAt(1, 150));
    expect(rest).toEqual([]);
    expect(first).toMatchObject({
      from: 2n,
      witness: 150n,
      holes: [{ from: 2n, to: 100n, above: 150n, isLast: false }],
    });
    expect(second).toMatchObject({
      from: 101n,
      witness: 150n,
      holes: [{ from: 101n, to: 149n, above: 150n, isLast: true }],
    });
    expect([first?.seqs.length, second?.seqs.length]).toEqual([99, 49]);
  });

  it('RLY-9: apart from each other are judged together, and each keeps the op above it', () => {
    expect(groups(2n, shownAt(5, 6, 8))).toEqual([
      {
        from: 3n,
        seqs: [3n, 4n, 7n],
        holes: [
          { from: 3n, to: 4n, above: 5n, isLast: true },
          { from: 7n, to: 7n, above: 8n, isLast: true },
        ],
        witness: 8n,
        isLongRun: false,
      },
    ]);
  });

  it('RLY-9: that are known to be burned are left out', () => {
    const burned = new BurnedSeqs();
    burned.add({ from: 3n, to: 5n });
    expect(groups(0n, shownAt(1, 8), burned).flatMap(({ seqs }) => seqs)).toEqual([2n, 6n, 7n]);
    burned.add({ from: 2n, to: 7n });
    expect(groups(0n, shownAt(1, 8), burned)).toEqual([]);
  });

  it('RLY-9: more than 48 in a row are one group of their last 48 with longRuns, with the op right above', () => {
    const shown = [...shownAt(1, 1000), { seq: 1001n, bytes: 1 }, ...shownAt(1003)];
    const [run, rest] = groups(0n, shown, new BurnedSeqs(), true);
    expect(run).toMatchObject({ from: 2n, witness: 1000n, isLongRun: true });
    expect(run?.holes).toEqual([{ from: 2n, to: 999n, above: 1000n, isLast: true }]);
    expect([run?.seqs[0], run?.seqs.at(-1), run?.seqs.length]).toEqual([952n, 999n, 48]);
    expect(rest).toMatchObject({ seqs: [1002n], witness: 1003n, isLongRun: false });
  });

  it('RLY-9: are each in one group, from below, under a witness that was shown and is none larger than another', async () => {
    const seqs = fc.uniqueArray(fc.integer({ min: 3, max: 600 }), { minLength: 1, maxLength: 40 });
    const known = fc.array(fc.tuple(fc.bigInt(1n, 600n), fc.bigInt(0n, 120n)), { maxLength: 4 });
    await fc.assert(
      fc.property(seqs, known, fc.bigInt(-1n, 2n), fc.boolean(), (places, ranges, after, longRuns) => {
        const shown = places.sort((a, b) => a - b).map((seq) => ({ seq: BigInt(seq), bytes: (seq * 37) % 11 }));
        const burned = new BurnedSeqs();
        for (const [from, length] of ranges) burned.add({ from, to: from + length });
        const made = groups(after, shown, burned, longRuns);
        const judged = made.flatMap(({ holes }) => holes.flatMap(({ from, to }) => range(from, to)));
        const last = shown.at(-1)?.seq as bigint;
        const isShown = (seq: bigint) => shown.some((op) => op.seq === seq);
        expect(judged).toEqual(range(after + 1n, last).filter((seq) => !isShown(seq) && burned.around(seq) === null));
        for (const { seqs: judgedSeqs, holes, from, witness, isLongRun } of made) {
          expect(from).toBe(holes[0]?.from);
          expect(judgedSeqs.length).toBeLessThanOrEqual(99);
          if (!isLongRun) expect(judgedSeqs).toEqual(holes.flatMap(({ from: low, to }) => range(low, to)));
          const above = shown.filter(({ seq }) => seq > (judgedSeqs.at(-1) as bigint));
          const smallest = Math.min(...above.map(({ bytes }) => bytes));
          const found = above.find(({ seq }) => seq === witness);
          expect(found?.bytes).toBe(isLongRun ? above[0]?.bytes : smallest);
          for (const hole of holes) expect(hole.above).toBe(shown.find(({ seq }) => seq > hole.to)?.seq);
        }
      }),
    );
  });
});

function range(from: bigint, to: bigint): bigint[] {
  return from > to ? [] : Array.from({ length: Number(to - from) + 1 }, (_, i) => from + BigInt(i));
}
