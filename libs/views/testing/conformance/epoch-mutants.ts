import { type MemoryEpochs, MemoryViews } from '../memory.ts';
import type { Mutants } from './harness.ts';
import {
  type Document,
  type DocumentPage,
  FIRST_EPOCH,
  type Revisions,
  type StoredMark,
  type ViewChange,
} from '../../port.ts';

class FindsNoRows extends MemoryViews {
  override async searchRows(): Promise<{ kind: 'none' }> {
    return { kind: 'none' };
  }
}

class BuildsErasedOps extends MemoryViews {
  override startBuild(stream: string, revisions: Revisions): Promise<StoredMark | 'conflict'> {
    return super.startBuild(stream, revisions);
  }
}

class DropsKindAtOnce extends MemoryViews {
  override dropKind(stream: string, epoch: number, kind: string, from: string): Promise<string | null> {
    return super.dropKind(stream, epoch, kind, from, Infinity);
  }
}

class FindsNoKinds extends MemoryViews {
  override async kinds(): Promise<string[]> {
    return [];
  }
}

class ShowsUnmarkedRows extends MemoryViews {
  protected override shownEpoch(stream: string): number | null {
    return super.shownEpoch(stream) ?? FIRST_EPOCH;
  }
}

class ReadsTheNewestRows extends MemoryViews {
  override async document(stream: string, kind: string, id: string): Promise<Document | null> {
    const { shown, build } = this.epochs(stream);
    const newest = shown && build ? this.documentOf(stream, build.epoch, kind, id) : null;
    return newest ?? super.document(stream, kind, id);
  }
}

class ListsEveryEpoch extends MemoryViews {
  override async documents(...args: Parameters<MemoryViews['documents']>): Promise<DocumentPage> {
    const [stream, kind] = args;
    const page = await super.documents(...args);
    const { build } = this.epochs(stream);
    const ids = build ? [...this.rows(stream, build.epoch, kind).keys()] : [];
    const later = ids.flatMap((id) => this.documentOf(stream, build!.epoch, kind, id) ?? []);
    return { ...page, documents: [...page.documents, ...later] };
  }
}

class CompetesAcrossEpochs extends MemoryViews {
  protected override write(stream: string, epoch: number, change: ViewChange): void {
    const older = this.rows(stream, epoch - 1, change.kind)
      .get(change.id)
      ?.get(change.field)
      ?.members.get('');
    const loses = older && change.effect === 'register' && older.version.lamport > change.version.lamport;
    super.write(stream, epoch, loses ? { ...change, ...older } : change);
  }
}

/** Other workers keep reading the epoch that they saw first. */
class SwitchesForItselfAlone extends MemoryViews {
  readonly #switched = new Set<string>();

  override async switchTo(stream: string, epoch: number): Promise<'switched' | 'conflict'> {
    this.#switched.add(stream);
    return super.switchTo(stream, epoch);
  }

  protected override shownEpoch(stream: string): number | null {
    const shown = super.shownEpoch(stream);
    return shown === null || this.#switched.has(stream) ? shown : FIRST_EPOCH;
  }
}

export const epochMutants: Mutants = {
  buildsErasedOps: (store) => new BuildsErasedOps(store),
  dropsKindAtOnce: (store) => new DropsKindAtOnce(store),
  findsNoKinds: (store) => new FindsNoKinds(store),
  findsNoRows: (store) => new FindsNoRows(store),
  showsUnmarkedRows: (store) => new ShowsUnmarkedRows(store),
  readsTheNewestRows: (store) => new ReadsTheNewestRows(store),
  listsEveryEpoch: (store) => new ListsEveryEpoch(store),
  competesAcrossEpochs: (store) => new CompetesAcrossEpochs(store),
  switchesForItselfAlone: (store) => new SwitchesForItselfAlone(store),
};

type Save = Parameters<MemoryViews['saveMark']>;

class CopiesTheShownMark extends MemoryViews {
  override async startBuild(stream: string, revisions: Revisions, erased?: bigint): Promise<StoredMark | 'conflict'> {
    const started = await super.startBuild(stream, revisions, erased);
    const { shown } = this.epochs(stream);
    return started === 'conflict' || shown === null ? started : { ...started, watermark: shown.watermark };
  }
}

class RestartsBuilds extends MemoryViews {
  override async startBuild(stream: string, revisions: Revisions, erased?: bigint): Promise<StoredMark | 'conflict'> {
    const { build } = this.epochs(stream);
    if (build !== null && revisions.reducers.get('event') === 7) await this.abandonBuild(stream, build.epoch);
    return super.startBuild(stream, revisions, erased);
  }
}

class SharesOneVersion extends MemoryViews {
  override async saveMark(...[stream, epoch, watermark, expected, ...rest]: Save) {
    const { shown, build } = this.epochs(stream);
    const isShared = build?.epoch === epoch && expected === shown?.version;
    return super.saveMark(stream, epoch, watermark, isShared ? build.version : expected, ...rest);
  }
}

class SwitchesBehind extends MemoryViews {
  protected override mayShow(): boolean {
    return true;
  }
}

class SwitchesToAnyEpoch extends MemoryViews {
  override async switchTo(stream: string, epoch: number) {
    const { build } = this.epochs(stream);
    return super.switchTo(stream, build !== null && epoch > build.epoch ? build.epoch : epoch);
  }
}

class SwitchesOnce extends MemoryViews {
  override async switchTo(stream: string, epoch: number) {
    return this.epochs(stream).shown?.epoch === epoch ? 'conflict' : super.switchTo(stream, epoch);
  }
}

class KeepsOldMarks extends MemoryViews {
  override async saveMark(...save: Save) {
    const [stream, epoch, watermark] = save;
    const epochs = this.epochs(stream);
    const isOld = epochs.build === null && epochs.shown?.epoch === epoch + 1 && watermark.foldedThrough === 9n;
    return isOld ? 'saved' : super.saveMark(...save);
  }
}

class CountsVersionsAnew extends MemoryViews {
  override async switchTo(stream: string, epoch: number) {
    const outcome = await super.switchTo(stream, epoch);
    const epochs = this.epochs(stream);
    if (epochs.shown) this.store.epochs.set(stream, { ...epochs, shown: { ...epochs.shown, version: 1 } });
    return outcome;
  }
}

class AbandonsNothing extends MemoryViews {
  override async abandonBuild(): Promise<void> {}
}

class AbandonsAnyBuild extends MemoryViews {
  override async abandonBuild(stream: string): Promise<void> {
    const { build } = this.epochs(stream);
    if (build) await super.abandonBuild(stream, build.epoch);
  }
}

class ReusesEpochs extends MemoryViews {
  protected override nextEpoch(epochs: MemoryEpochs): number {
    return (epochs.shown?.epoch ?? FIRST_EPOCH) + 1;
  }
}

class BuildsTheFirstEpoch extends MemoryViews {
  protected override nextEpoch(epochs: MemoryEpochs): number {
    return epochs.shown === null ? epochs.last + 1 : super.nextEpoch(epochs);
  }
}

export const buildMutants: Mutants = {
  copiesTheShownMark: (store) => new CopiesTheShownMark(store),
  restartsBuilds: (store) => new RestartsBuilds(store),
  sharesOneVersion: (store) => new SharesOneVersion(store),
  switchesBehind: (store) => new SwitchesBehind(store),
  switchesToAnyEpoch: (store) => new SwitchesToAnyEpoch(store),
  switchesOnce: (store) => new SwitchesOnce(store),
  keepsOldMarks: (store) => new KeepsOldMarks(store),
  countsVersionsAnew: (store) => new CountsVersionsAnew(store),
  abandonsNothing: (store) => new AbandonsNothing(store),
  abandonsAnyBuild: (store) => new AbandonsAnyBuild(store),
  reusesEpochs: (store) => new ReusesEpochs(store),
  buildsTheFirstEpoch: (store) => new BuildsTheFirstEpoch(store),
};

class DropsNothing extends MemoryViews {
  override async dropEpochs(): Promise<number> {
    return 0;
  }
}

class DropsAllAtOnce extends MemoryViews {
  override dropEpochs(stream: string): Promise<number> {
    return super.dropEpochs(stream, Infinity);
  }
}

class DropsTheShown extends MemoryViews {
  protected override isRetired(epochs: MemoryEpochs, epoch: number): boolean {
    return super.isRetired(epochs, epoch) || (epochs.build === null && epochs.shown?.epoch === epoch);
  }
}

class DropsTheBuild extends MemoryViews {
  protected override isRetired(epochs: MemoryEpochs, epoch: number): boolean {
    return super.isRetired({ ...epochs, build: null }, epoch);
  }
}

class DropsTheUnshown extends MemoryViews {
  protected override isRetired({ shown, build, last }: MemoryEpochs, epoch: number): boolean {
    return epoch <= last && epoch !== shown?.epoch && epoch !== build?.epoch;
  }
}

class DropsOnce extends MemoryViews {
  #isDone = false;

  override async dropEpochs(stream: string, limit: number): Promise<number> {
    if (this.#isDone) return 0;
    const dropped = await super.dropEpochs(stream, limit);
    this.#isDone = dropped === 0;
    return dropped;
  }
}

class DropsOfEveryStream extends MemoryViews {
  override async dropEpochs(stream: string, limit: number): Promise<number> {
    for (const key of this.store.rows.keys())
      if ((JSON.parse(key) as [string])[0] === 'other') this.store.rows.delete(key);
    return super.dropEpochs(stream, limit);
  }
}

export const leftEpochMutants: Mutants = {
  dropsNothing: (store) => new DropsNothing(store),
  dropsAllAtOnce: (store) => new DropsAllAtOnce(store),
  dropsTheShown: (store) => new DropsTheShown(store),
  dropsTheBuild: (store) => new DropsTheBuild(store),
  dropsTheUnshown: (store) => new DropsTheUnshown(store),
  dropsOnce: (store) => new DropsOnce(store),
  dropsOfEveryStream: (store) => new DropsOfEveryStream(store),
};
