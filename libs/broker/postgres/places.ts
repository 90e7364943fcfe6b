/**
 * Messages that were delivered together and are not settled: the places of the first and the last, and when they are
 * due again.
 */
export interface DeliveredRun {
  readonly first: bigint;
  readonly last: bigint;
  readonly attempt: number;
  /** When the run is due, in microseconds on the database's clock. */
  readonly dueUs: bigint;
}

/** The runs in `queue_places.open`. */
export function runsIn(open: readonly bigint[]): DeliveredRun[] {
  return Array.from({ length: open.length / 4 }, (_, i) => {
    const [first, last, attempt, dueUs] = open.slice(4 * i, 4 * i + 4) as [bigint, bigint, bigint, bigint];
    return { first, last, attempt: Number(attempt), dueUs };
  });
}

/** Encodes the runs as the text of an array, because the driver is much slower with an array of bigints. */
export function openOf(runs: readonly DeliveredRun[]): string {
  return `{${runs.map(({ first, last, attempt, dueUs }) => [first, last, attempt, dueUs].join()).join()}}`;
}

/** Hands out again what is due, oldest first and `max` messages at most. */
export function redeliver(
  runs: readonly DeliveredRun[],
  max: number,
  nowUs: bigint,
  dueUs: bigint,
): { left: DeliveredRun[]; given: DeliveredRun[] } {
  let room = BigInt(max);
  const given: DeliveredRun[] = [];
  const left = runs.toSorted(byPlace).flatMap((run) => {
    if (run.dueUs > nowUs || room === 0n) return [run];
    const last = run.first + room <= run.last ? run.first + room - 1n : run.last;
    room -= last - run.first + 1n;
    const again = { first: run.first, last, attempt: run.attempt + 1, dueUs };
    given.push(again);
    return last === run.last ? [again] : [again, { ...run, first: last + 1n }];
  });
  return { left, given };
}

/** Smaller steps back of the clock are waited out. */
const STEP_US = 1_000_000n;

/**
 * Makes runs due that would wait longer than `waitUsMax` because the clock has gone back. The version of a place shows
 * that: it is never less than the time of a step.
 */
export function onClockOf(
  runs: readonly DeliveredRun[],
  version: bigint,
  nowUs: bigint,
  waitUsMax: bigint,
): readonly DeliveredRun[] {
  if (version <= nowUs + STEP_US) return runs;
  return runs.map((run) => (run.dueUs > nowUs + waitUsMax + STEP_US ? { ...run, dueUs: nowUs } : run));
}

/** Takes places out of the runs, which are in their order. `taken` has those that were in one, each once. */
export function settle(
  runs: readonly DeliveredRun[],
  places: readonly bigint[],
): { left: DeliveredRun[]; taken: bigint[] } {
  const taken: bigint[] = [];
  const sorted = [...new Set(places)].sort((a, b) => (a < b ? -1 : 1));
  let next = 0;
  const left = runs.flatMap((run) => {
    const parts: DeliveredRun[] = [];
    let first = run.first;
    for (; next < sorted.length && sorted[next]! <= run.last; next++) {
      const place = sorted[next]!;
      if (place < run.first) continue;
      if (place > first) parts.push({ ...run, first, last: place - 1n });
      first = place + 1n;
      taken.push(place);
    }
    return first > run.last ? parts : [...parts, { ...run, first }];
  });
  return { left, taken };
}

/** The run of a place, of runs in their order. */
export function runAt<T extends Pick<DeliveredRun, 'first' | 'last'>>(
  runs: readonly T[],
  place: bigint,
): T | undefined {
  let [low, high] = [0, runs.length];
  while (low < high) {
    const middle = (low + high) >> 1;
    if (runs[middle]!.last < place) low = middle + 1;
    else high = middle;
  }
  const run = runs[low];
  return run !== undefined && run.first <= place ? run : undefined;
}

/** Makes places due at another time, without settling them. */
export function postpone(runs: readonly DeliveredRun[], places: readonly bigint[], dueUs: bigint): DeliveredRun[] {
  const { left, taken } = settle(runs, places);
  const postponed = taken.map((place) => {
    return { first: place, last: place, attempt: runAt(runs, place)!.attempt, dueUs };
  });
  return joined([...left, ...postponed]);
}

/** The union of what several consumers have not settled, for one that starts now: due at once, and never delivered. */
export function unionOf(all: readonly (readonly DeliveredRun[])[], through: bigint): DeliveredRun[] {
  const runs = all.flat().filter(({ first }) => first <= through);
  const fresh = runs.map(({ first, last }) => ({
    first,
    last: last < through ? last : through,
    attempt: 0,
    dueUs: 0n,
  }));
  const union: DeliveredRun[] = [];
  for (const run of fresh.sort(byPlace)) {
    const before = union.at(-1);
    if (before === undefined || run.first > before.last + 1n) union.push(run);
    else if (run.last > before.last) union[union.length - 1] = { ...before, last: run.last };
  }
  return union;
}

export const countOf = (runs: readonly DeliveredRun[]): bigint =>
  runs.reduce((sum, { first, last }) => sum + last - first + 1n, 0n);

/** Neighbours that are alike become one run. */
function joined(runs: readonly DeliveredRun[]): DeliveredRun[] {
  const result: DeliveredRun[] = [];
  for (const run of runs.toSorted(byPlace)) {
    const before = result.at(-1);
    const isAlike = before?.attempt === run.attempt && before.dueUs === run.dueUs && before.last + 1n === run.first;
    if (isAlike) result[result.length - 1] = { ...before, last: run.last };
    else result.push(run);
  }
  return result;
}

const byPlace = (a: DeliveredRun, b: DeliveredRun): number => (a.first < b.first ? -1 : 1);
