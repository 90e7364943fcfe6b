/**
 * Walks over all streams read a page of them at a time, so that a stream without work costs no statement of its own.
 */
import { highest } from '@tidemark/kernel';
import type { SeenOp, Segment, StreamSlice, StreamLifetime } from '@tidemark/op-store';
import { changeStream, type LifetimeOptions } from './options.ts';

const PAGE_STREAMS = 1000;
/** The page size of a background walk. It is small because requests wait while a page is decoded. */
const RESTING_PAGE_STREAMS = 250;
/** A background walk pauses this many times as long as its page took, but at most REST_MS_MAX. */
const REST_TIMES = 4;
const REST_MS_MAX = 200;
/** A range counts as short if it is within these limits. */
export const SHORT_OPS_MAX = 250;
export const SHORT_BYTES_MAX = 128 * 1024;
const SHORT_LIST_SEGMENTS_MAX = 8;
/** The maximum size of the op text that one statement reads. Requests wait while it is decoded. */
const READ_BYTES_MAX = 256 * 1024;
/** The minimum size that is counted for a range, since its ops may have hardly any text. */
const RANGE_BYTES_MIN = 256;

type List<Item> = (after: string | null, limit: number) => Promise<readonly Item[]>;

export type StreamLifetimes = Map<string, StreamLifetime>;

/** Yields the pages of a list in stream order, beginning with the first stream above `after`. */
export async function* pagesOf<Item extends { readonly stream: string }>(
  list: List<Item>,
  after: string | null = null,
): AsyncGenerator<readonly Item[]> {
  let page = await list(after, PAGE_STREAMS);
  for (; page.length > 0; page = await list(page.at(-1)!.stream, PAGE_STREAMS)) yield page;
}

/**
 * Like `pagesOf`, but for a background walk, which ends when `signal` aborts. It pauses after each full page. Otherwise
 * each step of a request to the same process would wait for another page.
 */
export async function* restingPagesOf<Item extends { readonly stream: string }>(
  { clock, sleeper }: Pick<LifetimeOptions, 'clock' | 'sleeper'>,
  list: List<Item>,
  signal: AbortSignal | undefined,
): AsyncGenerator<readonly Item[]> {
  let beganAtMs = clock.monotonic();
  for await (const page of pagesOf((after) => list(after, RESTING_PAGE_STREAMS))) {
    yield page;
    const restMs = Math.min(Math.ceil(REST_TIMES * (clock.monotonic() - beganAtMs)), REST_MS_MAX);
    await sleeper.sleep(page.length < RESTING_PAGE_STREAMS ? 0 : restMs, signal);
    if (signal?.aborted) return;
    beganAtMs = clock.monotonic();
  }
}

/** Yields all items of a list in stream order. */
export async function* byStream<Item extends { readonly stream: string }>(list: List<Item>): AsyncGenerator<Item> {
  for await (const page of pagesOf(list)) yield* page;
}

export async function readLifetimes(
  { lifetime }: LifetimeOptions,
  streams: readonly string[],
): Promise<StreamLifetimes> {
  const states = streams.length === 0 ? [] : await lifetime.streams(streams);
  return new Map(streams.map((stream, nth) => [stream, states[nth]!]));
}

/**
 * Like `changeStream` for each entry of `states`, which it updates. `decide` must leave the list of segments as it is,
 * and return null for a lifetime that already has its changes.
 */
export async function changeEach(
  options: LifetimeOptions,
  states: StreamLifetimes,
  decide: (state: StreamLifetime, stream: string) => Partial<StreamLifetime> | null,
): Promise<void> {
  const { lifetime } = options;
  const changed: StreamLifetimes = new Map();
  for (const [stream, state] of states) {
    const changes = decide(state, stream);
    if (changes !== null) changed.set(stream, { ...state, ...changes });
  }
  if (lifetime.kind === 'transactional' && changed.size > 0) {
    await lifetime.saveEach(changed);
    for (const [stream, state] of await readLifetimes(options, [...changed.keys()])) states.set(stream, state);
  }
  for (const stream of changed.keys()) {
    if (decide(states.get(stream)!, stream) === null) continue;
    states.set(stream, await changeStream(lifetime, stream, (state) => decide(state, stream)));
  }
}

/** Returns the listed segments of the streams that have few segments and have given up none. */
export async function shortLists(options: LifetimeOptions, all: StreamLifetimes): Promise<Map<string, Segment[]>> {
  const states = [...all].filter(([, { givenUp = [] }]) => givenUp.length === 0);
  const lists = new Map(states.map(([stream]): [string, Segment[]] => [stream, []]));
  let open = states.map(([stream, state]) => ({ stream, after: goneThrough(state), listed: state.listed }));
  for (let round = 0; round < SHORT_LIST_SEGMENTS_MAX; round++) {
    open = open.filter(({ after, listed }) => after < listed);
    const segments = await options.lifetime.segmentsAbove(open);
    for (const [nth, place] of open.entries()) {
      const segment = segments[nth];
      if (segment) lists.get(place.stream)!.push(segment);
      place.after = segment?.last ?? place.listed;
    }
  }
  for (const { stream, after, listed } of open) if (after < listed) lists.delete(stream);
  return lists;
}

/** Returns the seq up to which ops are gone for good. Only the ops above it are still served. */
export const goneThrough = (state: StreamLifetime): bigint => highest(state.erasedThrough, state.ruleDeletedThrough);

/** Yields the short ranges in order, with their ops. Yields nothing if the store cannot read several ranges at once. */
export async function* shortRanges(
  { lifetime, sleeper }: LifetimeOptions,
  ranges: readonly StreamSlice[],
): AsyncGenerator<StreamSlice & { readonly ops: readonly SeenOp[] }> {
  if (lifetime.kind !== 'transactional' || ranges.length === 0) return;
  for (const group of groupsOf(ranges, await lifetime.bytesIn(ranges, SHORT_OPS_MAX))) {
    const found = await lifetime.opsIn(group);
    yield* group.map((range, nth) => ({ ...range, ops: found[nth]! }));
    await sleeper.sleep(0);
  }
}

function* groupsOf(ranges: readonly StreamSlice[], sizes: readonly number[]): Generator<StreamSlice[]> {
  let group: StreamSlice[] = [];
  let groupBytes = 0;
  for (const [nth, range] of ranges.entries()) {
    const bytes = Math.max(sizes[nth]!, RANGE_BYTES_MIN);
    if (bytes > SHORT_BYTES_MAX) continue;
    if (groupBytes + bytes > READ_BYTES_MAX) {
      yield group;
      [group, groupBytes] = [[], 0];
    }
    group.push(range);
    groupBytes += bytes;
  }
  if (group.length > 0) yield group;
}
