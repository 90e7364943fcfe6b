import { asFault, highest } from '@tidemark/kernel';
import {
  Layouts,
  type LogLifetime,
  type SeenOp,
  type Segment,
  type SequencedOp,
  type StreamLifetime,
} from '@tidemark/op-store';
import { type LifetimeOptions, provedPage } from '../options.ts';
import { lineOf, opIn, type SegmentText } from '../read/segment.ts';
import { readSegment, readUnlessReplaced } from '../read/segment-cache.ts';
import { givenUpAt } from '../retention/listed-files.ts';
import { Chain, lineOrFault, type Verified } from './chain.ts';
import { verifyPartition } from './verify-partition.ts';

export interface VerifyOptions extends LifetimeOptions {
  /** Called for each problem. */
  found(seq: bigint, problem: string): void;
  /** Called after each page. It may be slow, to throttle the check. */
  checked(ops: number, bytes: number): Promise<void>;
}

const PAGE_OPS = 500;
const LOOKS_MAX = 5;
const LOOK_MS = 200;
const STILL_THERE =
  'the database still has this erased op: unless that erasure is running, erase the stream again, which also erases its later ops';

/**
 * Checks a stream up to its present head, through archive and database (LIF-17): no seq is missing within a timeline,
 * segments have their chain and equal the database, and each op is found under its id. Writes nothing, and may run
 * beside appends and cuts. Throws if it cannot check.
 */
export async function verifyStream(options: VerifyOptions, stream: string): Promise<Verified> {
  const head = await options.database.head(stream);
  return new StreamCheck(options, stream, await options.lifetime.log()).run(head);
}

class StreamCheck {
  readonly #options: VerifyOptions;
  readonly #stream: string;
  readonly #bases: readonly bigint[];
  readonly #hasLifetime: boolean;
  readonly #chain: Chain;
  #isPartition = false;
  #atStart: Pick<StreamLifetime, 'rewrites'> = {};

  constructor(options: VerifyOptions, stream: string, log: LogLifetime | null) {
    this.#options = options;
    this.#stream = stream;
    this.#hasLifetime = log !== null;
    this.#bases = log?.bases ?? [];
    this.#chain = new Chain(this.#bases, options.found);
  }

  async run(head: bigint): Promise<Verified> {
    const { database, lifetime } = this.#options;
    this.#isPartition = (await new Layouts(database).tableOfPartition(this.#stream)) !== null;
    const { floor, listed, ...state } = await this.#readState();
    this.#atStart = state;
    // A restored table may be from before an erasure that the registry has only begun.
    const erased = this.#bases.some((base) => state.erasedThrough <= base) ? state.erasedThrough : state.listStart;
    // A two-phase store has ops below its floor during each cut.
    const stray = await lifetime.lastOp(this.#stream, lifetime.kind === 'two_phase' ? erased : floor);
    if (stray > erased) this.#options.found(stray, 'the database has an op below its floor, which no reader gets');
    else if (stray > 0n) this.#options.found(stray, STILL_THERE);
    while (this.#chain.at < highest(head, listed)) await this.#step(head);
    return this.#chain.verified;
  }

  async #readState(): Promise<StreamLifetime> {
    const { database, lifetime } = this.#options;
    const state = await lifetime.stream(this.#stream);
    // Without retention and archive, only the database knows of an erasure.
    return this.#hasLifetime ? state : { ...state, erasedThrough: await database.floor(this.#stream) };
  }

  async #step(head: bigint): Promise<void> {
    const { lifetime } = this.#options;
    const state = await this.#readState();
    const from = highest(this.#chain.at, state.erasedThrough, state.ruleDeletedThrough);
    const segment = from < state.listed ? await lifetime.segmentAbove(this.#stream, from) : null;
    const page = segment?.digest ? [] : await this.#page(from);
    const now = await this.#readState();
    // A cut or an erasure in between may have touched what was read.
    if (
      now.erasedThrough !== state.erasedThrough ||
      now.ruleDeletedThrough > from ||
      (!segment?.digest && now.floor > highest(from, state.floor))
    )
      return;
    this.#chain.skipGone(from, state, segment);
    if (segment?.digest) return this.#segment(segment);
    const end = segment?.last ?? head;
    const ops = page.filter(({ seq }) => seq <= end);
    await this.#check(ops);
    if (ops.length === 0 && from < highest(end, state.listed)) {
      this.#options.found(from + 1n, 'the op is missing');
      this.#chain.at = segment?.last ?? highest(end, state.listed);
    }
    if (segment?.last !== this.#chain.at) return;
    // The chain of a segment without a file changes before its rows do.
    if (wasRewritten(this.#atStart, now)) this.#chain.skipSegment(segment);
    else this.#chain.endSegment(segment);
  }

  /** An op that is being appended may not be visible yet. */
  async #page(after: bigint): Promise<readonly SeenOp[]> {
    const { database, lifetime, sleeper } = this.#options;
    for (let looks = 0; lifetime.kind === 'two_phase' && looks < LOOKS_MAX; looks++) {
      const page = await provedPage(this.#options, this.#stream, after, PAGE_OPS);
      if (page.length > 0) return page;
      await sleeper.sleep(LOOK_MS);
    }
    return database.readAhead(this.#stream, after, PAGE_OPS);
  }

  async #segment(segment: Segment): Promise<void> {
    const { archive, lifetime, found } = this.#options;
    let text: SegmentText | null;
    try {
      text = await readUnlessReplaced(lifetime, this.#stream, segment, () =>
        readSegment(archive, this.#stream, segment),
      );
    } catch (thrown) {
      if (asFault(thrown).code !== 'corrupt') throw thrown;
      if (!givenUpAt(await this.#readState(), segment.after + 1n)) found(segment.after + 1n, asFault(thrown).message);
      return this.#chain.skipSegment(segment);
    }
    // The next step reads the list again.
    if (text === null) return;
    const ops = Array.from(text.lines(this.#chain.at), opIn);
    for (let at = 0; at < ops.length; at += PAGE_OPS) {
      await this.#compare(ops.slice(at, at + PAGE_OPS));
      await this.#check(ops.slice(at, at + PAGE_OPS));
    }
    this.#chain.endSegment(segment);
  }

  /** Compares the ops of a segment that are not cut yet with the database. */
  async #compare(archived: readonly SequencedOp[]): Promise<void> {
    const { database, found } = this.#options;
    if ((await this.#readState()).floor >= archived.at(-1)!.seq) return;
    const page = await database.readAhead(this.#stream, this.#chain.at, archived.length, 2 ** 26);
    const stored = new Map(page.map((seenOp) => [seenOp.seq, lineOrFault(seenOp)]));
    const now = await this.#readState();
    if (wasRewritten(this.#atStart, now)) return;
    const { floor, erasedThrough } = now;
    for (const sequencedOp of archived) {
      if (sequencedOp.seq <= highest(floor, erasedThrough) || stored.get(sequencedOp.seq) === lineOf(sequencedOp))
        continue;
      found(
        sequencedOp.seq,
        stored.has(sequencedOp.seq)
          ? 'the op differs between database and archive'
          : 'the op is missing in the database',
      );
    }
  }

  async #check(page: readonly SeenOp[]): Promise<void> {
    const { lifetime, found, checked } = this.#options;
    const bytes = this.#chain.add(page);
    const ops = page.filter((seenOp) => seenOp.op !== null);
    const places = await lifetime.seqsOf(
      this.#stream,
      ops.map(({ op }) => op.opId),
    );
    const { idsForgottenThrough, erasedThrough } = await this.#readState();
    for (const { seq, op } of ops.filter(
      (sequencedOp) => sequencedOp.seq > highest(idsForgottenThrough, erasedThrough),
    )) {
      const seqs = places.get(op.opId) ?? [];
      if (seqs.length === 1 && seqs[0] === seq) continue;
      found(
        seq,
        `its op id ${seqs.length === 0 ? 'is unknown: a repeat would be stored again' : `leads to seq ${seqs.join(' and ')}`}`,
      );
    }
    if (this.#isPartition) await verifyPartition(this.#options, this.#stream, ops);
    await checked(page.length, bytes);
  }
}

/** The copies of an op differ during a rewrite, and so may two that were read before and after one. */
function wasRewritten(before: Pick<StreamLifetime, 'rewrites'>, now: StreamLifetime): boolean {
  return now.rewriting !== undefined || now.rewrites !== before.rewrites;
}
