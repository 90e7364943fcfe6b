import { type Clock, Fault, type Logger, unreachable } from '@tidemark/kernel';
import type { SeenOp } from '@tidemark/op-store';
import { RefusedChanges, type StoredMark, type ViewChange, type Views } from '@tidemark/views';
import { opTraceparent } from '@tidemark/wire';
import type { Uncovered } from '../epochs/mark-saver.ts';
import type { Reduced, Reducers } from '../reducers/reducer.ts';
import type { FoldMetrics, OpEnd } from '../report.ts';
import { epochRulesOf } from '../totals/epoch-totals.ts';

export type OpCounts = Readonly<Record<OpEnd, number>>;

export interface FoldedOps extends OpCounts {
  readonly uncovered: readonly Uncovered[];
}

/** An op that cannot be folded, and why. */
interface Unfoldable {
  readonly seen: SeenOp;
  readonly reason: string;
}

interface Reduction {
  readonly seen: SeenOp;
  readonly changes: readonly ViewChange[];
}

/** A reason may quote the name of a document, which may be long. */
const REASON_UNITS_MAX = 500;
/** When a document is full, a whole page of ops may have to be parked. */
const PARKS_AT_ONCE = 16;

/**
 * Gives each op its effect: its changes are in the view, or no reducer covers it, or it is parked with the reason
 * (FLD-6). All of it is stored when `fold` resolves, so the mark may pass the ops. Idempotent. Only counting writes a
 * total: changes to the kind of one are left out, and their op counts as not covered.
 */
export class OpProjector {
  readonly #views: Views;
  readonly #reducers: Reducers;
  readonly #clock: Clock;
  readonly #log: Pick<Logger, 'info' | 'warn'>;
  readonly #metrics: Pick<FoldMetrics, 'reduced'> | undefined;

  constructor(options: {
    readonly views: Views;
    readonly reducers: Reducers;
    readonly clock: Clock;
    readonly log: Pick<Logger, 'info' | 'warn'>;
    readonly metrics?: Pick<FoldMetrics, 'reduced'>;
  }) {
    this.#views = options.views;
    this.#reducers = options.reducers;
    this.#clock = options.clock;
    this.#log = options.log;
    this.#metrics = options.metrics;
  }

  /** `attempts`: stored with the ops that get parked; how often they were tried, including this time. */
  async fold(
    stream: string,
    { epoch, revisions }: Pick<StoredMark, 'epoch' | 'revisions'>,
    ops: readonly SeenOp[],
    attempts = 1,
  ): Promise<FoldedOps> {
    this.#metrics?.reduced(ops.length);
    const { kinds: totals, onlyCounted } = epochRulesOf(revisions) ?? {};
    const isOfTotal = ({ kind }: ViewChange) => totals?.has(kind) === true;
    const reductions: Reduction[] = [];
    const unfoldable: Unfoldable[] = [];
    const uncovered: Uncovered[] = [];
    for (const seen of ops) {
      const reduced: Reduced =
        seen.op === null ? { kind: 'refused', reason: seen.problem } : this.#reducers.reduce(seen, onlyCounted);
      switch (reduced.kind) {
        case 'folded':
          if (totals === undefined || !reduced.changes.some(isOfTotal)) {
            reductions.push({ seen, changes: reduced.changes });
            break;
          }
          reductions.push({ seen, changes: reduced.changes.filter((change) => !isOfTotal(change)) });
          uncovered.push({ seq: seen.seq, domain: seen.op!.domain });
          break;
        case 'not_folded':
          uncovered.push({ seq: seen.seq, domain: seen.op!.domain });
          break;
        case 'refused':
          unfoldable.push({ seen, reason: reduced.reason });
          if (reduced.changes) reductions.push({ seen, changes: reduced.changes });
          break;
        default:
          unreachable(reduced);
      }
    }
    const refused = new Set(unfoldable.map(({ seen }) => seen));
    unfoldable.push(...(await this.#apply(stream, epoch, reductions)).filter(({ seen }) => !refused.has(seen)));
    for (let at = 0; at < unfoldable.length; at += PARKS_AT_ONCE) {
      const some = unfoldable.slice(at, at + PARKS_AT_ONCE);
      await Promise.all(some.map((entry) => this.#park(stream, epoch, entry, attempts)));
    }
    const parked = new Set(unfoldable.map(({ seen }) => seen.seq));
    const notFolded = uncovered.filter(({ seq }) => !parked.has(seq)).length;
    return {
      folded: ops.length - notFolded - parked.size,
      not_folded: notFolded,
      parked: unfoldable.length,
      uncovered,
    };
  }

  /**
   * Applies all changes in one call. When the store refuses some for good, applies the others, and returns the ops of
   * the refused ones. A store that does not say which it refuses gets halves, until an op is alone. Some changes of a
   * refused op may be in the view.
   */
  async #apply(stream: string, epoch: number, reductions: readonly Reduction[]): Promise<Unfoldable[]> {
    const changes = reductions.flatMap((reduction) => reduction.changes);
    if (changes.length === 0) return [];
    try {
      await this.#views.apply(stream, epoch, changes);
      return [];
    } catch (thrown) {
      if (!isPermanent(thrown)) throw thrown;
      const [first, ...others] = reductions;
      if (first && others.length === 0) return [{ seen: first.seen, reason: thrown.message }];
      if (thrown instanceof RefusedChanges) return this.#applyOthers(stream, epoch, reductions, thrown);
    }
    const half = reductions.length >>> 1;
    const lower = await this.#apply(stream, epoch, reductions.slice(0, half));
    return [...lower, ...(await this.#apply(stream, epoch, reductions.slice(half)))];
  }

  async #applyOthers(
    stream: string,
    epoch: number,
    reductions: readonly Reduction[],
    { refused, left }: RefusedChanges,
  ): Promise<Unfoldable[]> {
    const unfoldable: Unfoldable[] = [];
    const others: Reduction[] = [];
    const notApplied = new Set(left);
    for (const { seen, changes } of reductions) {
      const fault = changes.map((change) => refused.get(change)).find((found) => found !== undefined);
      if (fault) unfoldable.push({ seen, reason: fault.message });
      else others.push({ seen, changes: changes.filter((change) => notApplied.has(change)) });
    }
    return [...unfoldable, ...(await this.#apply(stream, epoch, others))];
  }

  async #park(stream: string, epoch: number, { seen, reason }: Unfoldable, attempts: number): Promise<void> {
    const { seq, op } = seen;
    const cut = reason.slice(0, REASON_UNITS_MAX);
    const opId = op?.opId ?? null;
    await this.#views.park(stream, epoch, { seq, opId, reason: cut, parkedAtMs: this.#clock.now(), attempts });
    const traceparent = (op && opTraceparent(op)) ?? undefined;
    const fields = { stream, epoch, seq: String(seq), opId, traceparent, reason: cut };
    this.#log.warn(fields, 'parked: the op cannot be folded; the watermark passes it');
  }
}

/** Whether trying again can never succeed. */
function isPermanent(thrown: unknown): thrown is Fault {
  return thrown instanceof Fault && (thrown.code === 'too_large' || thrown.code === 'invalid');
}
