import type { OpStore } from '@tidemark/op-store';
import type { StoredMark, Views } from '@tidemark/views';
import type { Logger } from '@tidemark/kernel';
import type { EpochProjector } from '../project/epoch-projector.ts';
import { erasedThrough, rebuildStart } from './rebuild-start.ts';
import { compareRevisions } from '../reducers/reducer.ts';
import type { FoldMetrics } from '../worker/report.ts';
import { totalsOf } from '../totals/epoch-totals.ts';
import { type StreamRevisions, shownRevisions } from '../totals/revisions.ts';
import { knowsSeqs } from '../project/watermark.ts';

export interface BuildProjectorOptions {
  readonly opStore: OpStore;
  readonly views: Views;
  readonly epochs: EpochProjector;
  readonly wanted: StreamRevisions;
  readonly log: Pick<Logger, 'info' | 'warn'>;
  readonly metrics: FoldMetrics;
  /** Called with the mark of an epoch that has just become the shown one. */
  readonly onSwitched: (stream: string, mark: StoredMark) => void;
}

/**
 * `none`: there is no build. `others`: there is one, for reducers other than ours. `refused`: none is possible, because
 * ops were removed from the log. `more`: the turn's pages are used up. `held`: it waits for missing ops. `switched`: it
 * is the shown epoch now.
 */
export interface BuildProgress {
  readonly kind: 'none' | 'others' | 'refused' | 'more' | 'held' | 'switched';
  readonly ops: number;
}

const PAGES_PER_TURN = 4;

/**
 * Folds a stream again from its first op, into a new epoch next to the shown one, and switches to it when it has
 * everything that the shown one has (FLD-7). Readers see the old epoch until then, and all of the new one afterwards.
 * Workers with the same reducer revisions share the work through the build's mark.
 */
export class BuildProjector {
  readonly #options: BuildProjectorOptions;
  /** Streams whose build has a turn now. A second turn at the same time would do the same work. */
  readonly #busy = new Set<string>();

  constructor(options: BuildProjectorOptions) {
    this.#options = options;
  }

  /** A bounded part of the work. `starts`: start a build if there is none. */
  async fold(stream: string, starts: boolean, signal?: AbortSignal): Promise<BuildProgress> {
    if (this.#busy.has(stream)) return { kind: 'more', ops: 0 };
    this.#busy.add(stream);
    try {
      const found = await this.#current(stream);
      if (found === 'others') return { kind: 'others', ops: 0 };
      if (found === null && !starts) return { kind: 'none', ops: 0 };
      const build = found ?? (await this.#start(stream));
      if (build === 'refused') return { kind: 'refused', ops: 0 };
      if (build === 'conflict') return { kind: 'more', ops: 0 };
      return await this.#advance(stream, build, signal);
    } finally {
      this.#busy.delete(stream);
    }
  }

  /** Abandons a build whose reducers are older than ours. */
  async #current(stream: string): Promise<StoredMark | 'others' | null> {
    const { views, wanted } = this.#options;
    const build = await views.build(stream);
    if (build === null) return null;
    const ours = wanted.order(stream, build.revisions);
    if (ours === 'same') return build;
    if (ours !== 'newer') return 'others';
    await this.#abandonOutdated(stream, build);
    return null;
  }

  async #abandonOutdated(stream: string, build: StoredMark): Promise<void> {
    const { views, metrics } = this.#options;
    await views.abandonBuild(stream, build.epoch);
    metrics.epoch('abandoned');
    this.#log(stream, build, 'rebuild abandoned: its reducers are outdated');
  }

  async #start(stream: string): Promise<StoredMark | 'conflict' | 'refused'> {
    const { opStore, views, wanted, metrics } = this.#options;
    const shown = await views.mark(stream);
    const start = await rebuildStart(opStore, stream, shown);
    if (start === null) return this.#refuse(stream, await opStore.floor(stream));
    const build = await views.startBuild(stream, wanted.next(stream, shown?.revisions), start);
    if (build === 'conflict') return 'conflict';
    metrics.epoch('build');
    this.#log(
      stream,
      build,
      totalsOf(build.revisions) === null
        ? 'rebuild started for newer reducers'
        : 'rebuild started for newer reducers or totals',
    );
    return build;
  }

  async #advance(stream: string, build: StoredMark, signal: AbortSignal | undefined): Promise<BuildProgress> {
    const { opStore, views, epochs, metrics, onSwitched } = this.#options;
    const head = await opStore.head(stream);
    const turn = { head, holes: { attempt: 0 }, pagesMax: PAGES_PER_TURN, signal };
    const { kind, mark, ops } = await epochs.advance(stream, build, turn);
    if (kind === 'retired') return { kind: 'more', ops };
    if (mark.watermark.floor > 0n) {
      await views.abandonBuild(stream, mark.epoch);
      metrics.epoch('abandoned');
      return { kind: this.#refuse(stream, mark.watermark.floor), ops };
    }
    const shown = await views.mark(stream);
    if (shown && isDowngrade(mark, shown)) {
      await this.#abandonOutdated(stream, mark);
      return { kind: 'more', ops };
    }
    if (shown && !knowsSeqs(mark.watermark, shown.watermark)) return { kind: kind === 'more' ? 'more' : 'held', ops };
    if ((await views.switchTo(stream, mark.epoch)) === 'conflict') return { kind: 'more', ops };
    metrics.epoch('switched');
    this.#log(stream, mark, 'rebuild complete: readers see the new epoch');
    onSwitched(stream, mark);
    return { kind: 'switched', ops };
  }

  /** The shown epoch holds documents that the log cannot reproduce. */
  #refuse(stream: string, floor: bigint): 'refused' {
    const fields = { stream, floor: String(floor) };
    this.#options.log.warn(fields, 'the stream cannot be rebuilt: ops were removed from its log');
    return 'refused';
  }

  #log(stream: string, { epoch, watermark }: StoredMark, message: string): void {
    this.#options.log.info({ stream, epoch, foldedThrough: String(watermark.foldedThrough) }, message);
  }
}

/**
 * Whether the build would take readers back to a lower revision. Whoever starts a build reads the shown epoch first,
 * and a newer one may be shown in between. While the build exists no other epoch can be shown, so this check has no
 * such race. An erasure must succeed on any worker, so its build is exempt.
 */
function isDowngrade(build: StoredMark, shown: StoredMark): boolean {
  if (erasedThrough(build) > erasedThrough(shown)) return false;
  const order = compareRevisions(shownRevisions(build.revisions), shownRevisions(shown.revisions));
  return order === 'older' || order === 'mixed';
}
