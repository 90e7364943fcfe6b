import type { BatchSize, Logger } from '@tidemark/kernel';
import type { OpStore } from '@tidemark/op-store';
import type { SeqRange, StoredMark } from '@tidemark/views';
import type { EpochApplier } from './epoch-applier.ts';
import type { HoleApplier } from './holes.ts';
import type { Rebuilds } from '../epochs/rebuilds.ts';
import { canResume } from '../epochs/epoch-step.ts';
import { hasProjections } from '../projections/projections.ts';
import type { StreamRevisions } from '../code/stream-revisions.ts';

export interface BuildApplierOptions {
  readonly opStore: OpStore;
  readonly rebuilds: Rebuilds;
  readonly wanted: StreamRevisions;
  readonly epochs: EpochApplier;
  readonly holes: HoleApplier;
  readonly pageSize: BatchSize;
  readonly log: Pick<Logger, 'warn'>;
}

/**
 * `none`: there is no build. `others`: it has other code, or waits for the workers with other code to stop. `refused`:
 * none is possible, because ops were removed from the log. `more`: the turn's pages are used up. `held`: it waits for
 * missing ops. `switched`: it is the shown epoch now, or the shown epoch was changed in place. `waiting`: see
 * SwitchGate.
 */
export type BuildProgress =
  | { readonly kind: 'none' | 'others' | 'refused' | 'more' | 'held'; readonly ops: number }
  | { readonly kind: 'switched' | 'waiting'; readonly ops: number; readonly mark: StoredMark };

const PAGES_PER_TURN = 4;

/**
 * Folds a stream again from its first op, into a new epoch next to the shown one, and switches to it when it has
 * everything that the shown one has (FLD-7). Readers see the old epoch until then, and all of the new one afterwards.
 * Workers with the same code share the work through the build's mark.
 */
export class BuildApplier {
  readonly #options: BuildApplierOptions;
  /** Streams whose build has a turn now. A second turn at the same time would do the same work. */
  readonly #busy = new Set<string>();

  constructor(options: BuildApplierOptions) {
    this.#options = options;
  }

  /** A bounded part of the work. Starts a build if one is due. */
  async fold(stream: string, signal?: AbortSignal): Promise<BuildProgress> {
    if (this.#busy.has(stream)) return { kind: 'more', ops: 0 };
    this.#busy.add(stream);
    try {
      const step = await this.#options.rebuilds.prepare(stream);
      if (step.kind === 'continue') return await this.#advance(stream, step.build, signal);
      if (step.kind === 'remove' || step.kind === 'relabel') return { kind: 'switched', ops: 0, mark: step.shown };
      if (step.kind === 'adopt') return this.#refuse(stream, await this.#options.opStore.floor(stream), 0);
      return { kind: step.kind === 'fold' ? 'none' : step.kind === 'leave' ? 'others' : 'more', ops: 0 };
    } finally {
      this.#busy.delete(stream);
    }
  }

  async #advance(stream: string, build: StoredMark, signal: AbortSignal | undefined): Promise<BuildProgress> {
    const { opStore, rebuilds, epochs, holes, pageSize } = this.#options;
    const kept = await rebuilds.readKept(stream, build);
    const head = await opStore.head(stream);
    // Each page of a projection starts two threads for its timeouts, so such pages are as large as other streams allow.
    const pageOpsMax = hasProjections(build.revisions) ? pageSize.of(stream) : pageSize.small;
    const pagesMax = Math.ceil((PAGES_PER_TURN * pageSize.small) / pageOpsMax);
    const turn = { head, holes: { attempt: 0 }, pagesMax, pageOpsMax, signal };
    const { kind, mark, ops } = await epochs.advance(stream, build, turn);
    if (kind === 'retired') return { kind: 'more', ops };
    if (kind === 'more' && canResume(mark, this.#options.wanted.projections)) return { kind, ops };
    const foldLate = async (ranges: readonly SeqRange[]) => (await holes.foldLate(stream, mark, ranges)).ops;
    const step = await rebuilds.finish(stream, mark, foldLate, kept);
    if (step.kind === 'switch') return { kind: 'switched', ops, mark: step.build };
    if (step.kind === 'leave' && kind !== 'more') return { kind: 'others', ops };
    if (step.kind === 'wait' && kind !== 'more') return { kind: 'waiting', ops, mark: step.build };
    if (step.kind === 'abandon' && step.why === 'ops_removed') return this.#refuse(stream, mark.watermark.floor, ops);
    return { kind: step.kind === 'continue' && kind !== 'more' ? 'held' : 'more', ops };
  }

  /** The shown epoch holds documents that the log cannot reproduce. */
  #refuse(stream: string, floor: bigint, ops: number): BuildProgress {
    const fields = { stream, floor: String(floor) };
    this.#options.log.warn(fields, 'the stream cannot be rebuilt: ops were removed from its log');
    return { kind: 'refused', ops };
  }
}
