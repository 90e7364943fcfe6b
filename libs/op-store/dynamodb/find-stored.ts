import type { SendOptions } from '@tidemark/driver/dynamodb';
import { backoffMs, type Clock, Fault, type Logger, mapConcurrent, type Random, type Sleeper } from '@tidemark/kernel';
import { claimSeq } from '@tidemark/wire';
import type { WaitingOp } from './append-round.ts';
import type { SeqRange } from './holes.ts';
import { type OpIdClaim, type Item, toClaim, toSeq } from './op-row.ts';
import type { OpsTable } from './ops-table.ts';
import type { LogState } from './timelines.ts';

export interface FindOptions {
  readonly table: OpsTable;
  readonly claims: ClaimReader;
  readonly sleeper: Sleeper;
  readonly random: Random;
  readonly lifetime?: Fates | undefined;
}

/**
 * `cut`: the log has or had the op at the seq of its claim. `void`: a restore lost it, it came late, or its id is
 * forgotten.
 */
export type Fate = 'cut' | 'void';

interface Fates {
  readonly state: Pick<LogState, 'inOneTimeline'>;
  fates(stream: string, seqs: readonly bigint[], shown: ReadonlyMap<bigint, unknown>): Promise<Map<bigint, Fate>>;
}

/** An op to look for, with its claim if that is known already, or null if it is known to have none. */
export interface Sought {
  readonly waiting: WaitingOp;
  readonly item?: Item | null | undefined;
}

export type ClaimLookup =
  /** The op is stored at `seq`. */
  | { readonly kind: 'stored'; readonly seq: bigint }
  /** The key of its claim belongs to another op id. */
  | { readonly kind: 'foreign'; readonly opId: string }
  /**
   * The op's claim names the seq of another op: the table was restored without the op, and the seq was reused. `opId`
   * is the id of the other op, if it has one.
   */
  | { readonly kind: 'dead'; readonly seq: bigint; readonly opId: string | null }
  /** The op's claim names this seq, and is void. */
  | { readonly kind: 'void'; readonly seq: bigint }
  | { readonly kind: 'free' };

const CALLS_MAX = 16;
/**
 * The checks take about a second in all. The items of a transaction become visible within milliseconds of each other.
 * Nothing more can be said about an op that stays invisible for this long, and other appends to its stream are waiting.
 */
const CHECKS_MAX = 20;
const CHECK_BACKOFF = { baseMs: 5, ceilingMs: 100 };

/** A permission that is granted later takes effect within this time. */
const DENIED_MS = 3_600_000;

/** Reads claims in one batch, or one by one where the policy lacks BatchGetItem. */
export class ClaimReader {
  readonly #table: OpsTable;
  readonly #clock: Clock;
  readonly #log: Pick<Logger, 'info' | 'warn'>;
  #deniedUntilMs = -Infinity;

  constructor(table: OpsTable, clock: Clock, log: Pick<Logger, 'info' | 'warn'>) {
    this.#table = table;
    this.#clock = clock;
    this.#log = log;
  }

  /** Reads at most 100 claims by key. Each read is strongly consistent, but together they are not a snapshot. */
  async read(stream: string, keys: ReadonlySet<bigint>, options: SendOptions): Promise<Map<bigint, OpIdClaim | null>> {
    const claims = await this.#batch(stream, keys, options);
    const left = [...keys].filter((key) => !claims.has(key));
    await mapConcurrent(left, CALLS_MAX, async (key) => claims.set(key, await this.#table.claim(stream, key, options)));
    return claims;
  }

  async #batch(
    stream: string,
    keys: ReadonlySet<bigint>,
    options: SendOptions,
  ): Promise<Map<bigint, OpIdClaim | null>> {
    if (keys.size < 2 || this.#clock.monotonic() < this.#deniedUntilMs) return new Map();
    const claims = await this.#table.claims(stream, keys, options);
    if (claims !== 'denied') return claims;
    this.#deniedUntilMs = this.#clock.monotonic() + DENIED_MS;
    const message = 'repeated pushes read their claims one by one; allow dynamodb:BatchGetItem to make them faster';
    this.#log.info({ table: this.#table.name }, message);
    return new Map();
  }
}

/**
 * Which of the ops are stored already according to their claims, in their order. Each claim is read, strongly
 * consistent, unless a cancelled round returned it. The op of a claim may not be visible to readers yet: see
 * untilShown.
 */
export async function findClaims(
  { claims }: FindOptions,
  stream: string,
  sought: readonly Sought[],
  options: SendOptions,
): Promise<ClaimLookup[]> {
  const unknown = sought.filter(({ item }) => item === undefined).map(({ waiting }) => waiting.claimSeq);
  const read = await claims.read(stream, new Set(unknown), options);
  return sought.map(({ waiting, item }) =>
    findingOf(waiting, item === undefined ? (read.get(waiting.claimSeq) ?? null) : item && toClaim(item)),
  );
}

function findingOf({ op }: WaitingOp, claim: OpIdClaim | null): ClaimLookup {
  if (claim === null) return { kind: 'free' };
  return claim.opId === op.opId ? { kind: 'stored', seq: claim.opSeq } : { kind: 'foreign', opId: claim.opId };
}

/**
 * Waits until a Query shows each op that is `stored` according to its claim. Since no writer gives a seq twice, another
 * op at that seq proves that this one will never appear there: it becomes `dead`. If an op is erased meanwhile, its
 * claim is deleted too, and it becomes `free`. Below the floor the list of segments decides (LIF-8).
 */
export async function untilShown(
  dependencies: FindOptions,
  stream: string,
  sought: readonly Sought[],
  found: ClaimLookup[],
  options: SendOptions,
): Promise<void> {
  let hidden = found.flatMap((finding, at) => (finding.kind === 'stored' ? [{ at, seq: finding.seq }] : []));
  for (let checks = 0; hidden.length > 0; checks++) {
    if (checks > 0) await wait(dependencies, stream, hidden[0]?.seq as bigint, checks, options);
    // After an erasure and a repeat the op has another seq.
    if (checks > 0) hidden = await recheck(dependencies, stream, sought, found, hidden, options);
    const seqs = hidden.map(({ seq }) => seq);
    const look = async () => {
      const shown = await shownOf(dependencies.table, stream, seqs, options);
      return { shown, fates: await dependencies.lifetime?.fates(stream, seqs, shown) };
    };
    const { shown, fates } = await (dependencies.lifetime?.state.inOneTimeline(look) ?? look());
    for (const { at, seq } of hidden) {
      const [opId, fate] = [shown.get(seq), fates?.get(seq)];
      if (fate === 'void') found[at] = { kind: 'void', seq };
      else if (fate !== 'cut' && opId !== undefined && opId !== sought[at]?.waiting.op.opId)
        found[at] = { kind: 'dead', seq, opId };
    }
    hidden = hidden.filter(({ seq }) => !shown.has(seq) && !fates?.has(seq));
  }
}

interface Hidden {
  readonly at: number;
  readonly seq: bigint;
}

async function recheck(
  dependencies: FindOptions,
  stream: string,
  sought: readonly Sought[],
  found: ClaimLookup[],
  hidden: readonly Hidden[],
  options: SendOptions,
): Promise<Hidden[]> {
  const again = hidden.map(({ at }) => ({ waiting: (sought[at] as Sought).waiting }));
  const findings = await findClaims(dependencies, stream, again, options);
  return hidden.flatMap(({ at }, i) => {
    const finding = findings[i] as ClaimLookup;
    found[at] = finding;
    return finding.kind === 'stored' ? [{ at, seq: finding.seq }] : [];
  });
}

async function wait(
  { sleeper, random }: FindOptions,
  stream: string,
  seq: bigint,
  checks: number,
  { abortSignal }: SendOptions,
): Promise<void> {
  if (checks > CHECKS_MAX) {
    const what = `stream ${JSON.stringify(stream)}: seq ${seq} has a claim, and its op did not become visible`;
    throw new Fault('unavailable', `${what} in ${CHECKS_MAX} reads`, { retryAfterMs: 1000 });
  }
  await sleeper.sleep(backoffMs(checks, CHECK_BACKOFF, random), abortSignal);
}

/**
 * Seqs that are this close are read in one Query, with those between them: the ops of a repeated push are mostly stored
 * in one run.
 */
const NEAR = 8n;

/** The op ids at these seqs, by seq. */
async function shownOf(
  table: OpsTable,
  stream: string,
  seqs: readonly bigint[],
  options: SendOptions,
): Promise<ReadonlyMap<bigint, string | null>> {
  const shown = new Map<bigint, string | null>();
  await mapConcurrent(runsOf(seqs), CALLS_MAX, async ({ from, to }) => {
    for (let at = from; at <= to;) {
      const { items, isLast } = await table.keysBetween(stream, at, to, ['op_id'], options);
      for (const item of items) shown.set(toSeq(item), item['op_id']?.S ?? null);
      const last = items.at(-1);
      if (isLast || last === undefined) return;
      at = toSeq(last) + 1n;
    }
  });
  return shown;
}

function runsOf(seqs: readonly bigint[]): SeqRange[] {
  const runs: SeqRange[] = [];
  for (const seq of seqs.toSorted((a, b) => (a < b ? -1 : 1))) {
    const last = runs.at(-1);
    if (last !== undefined && seq - last.to <= NEAR) runs[runs.length - 1] = { from: last.from, to: seq };
    else runs.push({ from: seq, to: seq });
  }
  return runs;
}

/**
 * Returns where the op is stored, once a Query shows it there, or null if it is nowhere. An op without a claim is not
 * found: one that a relay of the older protocol stored, or whose claim's key belongs to another op id.
 */
export async function seqOf(table: OpsTable, stream: string, opId: string): Promise<bigint | null> {
  const claim = await table.claim(stream, claimSeq(opId));
  if (claim === null || claim.opId !== opId || claim.opSeq < 1n) return null;
  const { items } = await table.keysBetween(stream, claim.opSeq, claim.opSeq, ['op_id']);
  const item = items[0];
  return item !== undefined && item['op_id']?.S === opId ? toSeq(item) : null;
}
