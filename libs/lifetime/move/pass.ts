import { asFault, Fault, forEachConcurrent, isInputFault } from '@tidemark/kernel';
import { type ComparisonProgress, compareStream, differs, NOT_COMPARED } from './compare-stream.ts';
import { type CopyOptions, copyStream } from './copy-stream.ts';
import type { MoveEnd } from './ends.ts';
import { isEmpty, printOfState, stateOf } from './stream-state.ts';

const STREAMS_AT_ONCE = 8;
/**
 * The maximum number of streams whose comparison is remembered, which takes about 60 MB. The pass after the seal
 * compares any others from their start.
 */
const REMEMBERED_MAX = 250_000;
const NAMED_MAX = 10;

export interface PassOptions extends CopyOptions {
  /** What earlier passes of this run have compared. */
  readonly compared: Map<string, ComparisonProgress>;
  /** Called after each stream that is not empty. */
  onStream(): void;
}

/**
 * Copies and compares every stream once, and returns whether any of them is cut. Throws `corrupt` with the first
 * difference, or `invalid` with the streams that cannot be moved after all others are done.
 */
export async function pass(options: PassOptions): Promise<{ readonly isCut: boolean }> {
  const named: string[] = [];
  let [refused, isCut] = [0, false];
  await eachStream(options.source, async (stream) => {
    try {
      if (await moveStream(options, stream)) isCut = true;
    } catch (thrown) {
      const fault = asFault(thrown);
      if (!isInputFault(fault)) throw thrown;
      if (++refused <= NAMED_MAX) named.push(`stream ${JSON.stringify(stream)}: ${fault.message}`);
    }
  });
  if (refused > 0) {
    const more = refused > NAMED_MAX ? [`and ${refused - NAMED_MAX} more`] : [];
    throw new Fault('invalid', `${options.target.name} cannot hold this log: ${[...named, ...more].join('; ')}`);
  }
  if (options.isSealed) await assertNoOtherStream(options);
  return { isCut };
}

/** Copies and compares one stream. Returns true if the stream is cut. */
async function moveStream(options: PassOptions, stream: string): Promise<boolean> {
  const { source, compared } = options;
  const state = await stateOf(source, stream);
  if (isEmpty(state)) return false;
  const before = compared.get(stream) ?? NOT_COMPARED;
  if (before.print !== printOfState(state)) {
    await copyStream(options, stream, state);
    const now = await compareStream(options, stream, state, before);
    if (compared.size < REMEMBERED_MAX || compared.has(stream)) compared.set(stream, now);
  }
  options.onStream();
  return state.life.floor > state.life.erasedThrough;
}

function assertNoOtherStream({ source, target, compared }: PassOptions): Promise<void> {
  return eachStream(target, async (stream) => {
    if (compared.has(stream) || !isEmpty(await stateOf(source, stream))) return;
    if (!isEmpty(await stateOf(target, stream))) throw differs(stream, 'only the target has it');
  });
}

function eachStream({ transfer }: MoveEnd, visit: (stream: string) => Promise<void>): Promise<void> {
  const streams = (async function* () {
    for await (const page of transfer.streams()) yield* page;
  })();
  return forEachConcurrent(streams, STREAMS_AT_ONCE, visit);
}
