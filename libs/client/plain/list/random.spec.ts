// Two tabs with two kinds each make random edits. Each value is the number of its edit, so the higher one must win.
import { ListWorld, noNetwork } from '../../testing/list-world.ts';
import type { ListSnapshot, LiveList } from '../index.ts';

const KINDS = ['item', 'note'];
const IDS = ['a', 'b', 'c'];
const STEPS = 80;

/** The place of a list in a tab. */
interface View {
  readonly tab: { network: string };
  readonly kind: string;
  /** The newest edit that it has shown of each document. */
  readonly floors: Map<string, number>;
  list?: LiveList | undefined;
  /** Ends the list without a last push, as a reload does. */
  kill?: () => void;
}

class Run extends ListWorld {
  readonly edits: { number: number; kind: string; id: string; type: string }[] = [];
  readonly reported = new Set<number>();
  readonly problems: string[] = [];
  readonly views: View[] = [{ network: 'up' }, { network: 'up' }].flatMap((tab) =>
    KINDS.map((kind) => ({ tab, kind, floors: new Map() })),
  );

  pick<T>(choices: readonly T[]): T {
    return choices[Math.floor(this.random.fraction() * choices.length)]!;
  }

  openView(view: View) {
    let isKilled = false;
    const send: typeof fetch = async (url, init) => {
      const isCut = () => isKilled || ['down', `no ${init?.method}`].includes(view.tab.network);
      await this.time.sleep(this.pick([0, 0, 50, 400]));
      if (isCut()) return noNetwork(url);
      const response = await this.fetch(url, init);
      await this.time.sleep(this.pick([0, 0, 50, 400]));
      const isLost = view.tab.network === 'lossy' && this.pick([true, false]);
      return isCut() || isLost || init?.signal?.aborted ? noNetwork(url) : response;
    };
    const list = this.open({ kind: view.kind, fetch: send });
    view.list = list;
    view.kill = () => {
      isKilled = true;
      list.close();
    };
    list.subscribe((snapshot) => this.check(view, snapshot));
    this.check(view, list.getSnapshot());
  }

  check({ kind, floors }: View, { documents, refused }: ListSnapshot) {
    for (const { op } of refused) if (op.targetKind === kind) this.reported.add(Number(op.value));
    for (const id of IDS) {
      const floor = floors.get(id) ?? 0;
      const title = documents.get(id)?.title as number | undefined;
      if (title === undefined && floor === 0) continue;
      const deletions = this.edits.filter((edit) => edit.type === 'delete' && edit.kind === kind && edit.id === id);
      const shown = title ?? deletions.find(({ number }) => number >= floor)?.number ?? 0;
      if (shown < floor) this.problems.push(`${kind} ${id} went back from edit ${floor} to ${shown}`);
      else floors.set(id, shown);
    }
  }

  edit({ list, kind, floors }: View, type: string) {
    if (list === undefined) return;
    const id = this.pick(IDS);
    const number = this.edits.length + 1;
    this.edits.push({ number, kind, id, type });
    if (type !== 'refused') floors.set(id, number);
    if (type === 'delete') list.delete(id);
    else list.set(id, type, number);
  }

  /** Removes an offline copy, as an edit of another stream does in a full storage. */
  evict(kind: string) {
    this.stored[`tidemark.list:["todo","${kind}"]`] = '';
  }

  step() {
    const view = this.pick(this.views);
    const edits = ['title', 'title', 'title', 'title', 'delete', 'refused'].map((type) => () => this.edit(view, type));
    const changeNetwork = () => (view.tab.network = this.pick(['up', 'up', 'down', 'lossy', 'no GET', 'no POST']));
    const pauseFold = () => (this.foldedMax = this.pick([this.log.length, Infinity, Infinity]));
    const reload = () => {
      for (const other of this.views.filter(({ tab }) => tab === view.tab)) {
        other.kill?.();
        this.openView(other);
      }
    };
    const saveAndClose = () => {
      this.edit(view, 'title');
      view.list?.close();
      view.list = undefined;
    };
    const dismiss = () => view.list?.dismissRefused();
    this.pick([...edits, changeNetwork, changeNetwork, pauseFold, reload, saveAndClose, dismiss])();
  }

  expectedDocuments(kind: string) {
    const documents = new Map();
    for (const { type, id, number } of this.edits.filter((edit) => edit.kind === kind)) {
      if (type === 'delete') documents.delete(id);
      if (type === 'title') documents.set(id, { title: number });
    }
    return documents;
  }
}

test.each(Array.from({ length: 20 }, (_, at) => at + 1))(
  'no edit is lost or goes back, each refusal is reported, and all lists converge and have a copy: seed %i',
  async (seed) => {
    using run = new Run(seed);
    for (const view of run.views) run.openView(view);
    for (let step = 0; step < STEPS; step++) {
      run.step();
      await run.pass(run.pick([50, 50, 150, 600, 3000]));
    }
    run.foldedMax = Infinity;
    for (const view of run.views) {
      view.tab.network = 'up';
      if (view.list === undefined) run.openView(view);
    }
    await run.pass(run.pick([50, 600, 3000, 10_000]));
    run.evict(run.pick(KINDS));
    await run.pass(60_000);

    expect(run.problems).toEqual([]);
    const refused = run.edits.filter(({ type }) => type === 'refused').map(({ number }) => number);
    expect(run.reported).toEqual(new Set(refused));
    expect(run.log).toHaveLength(run.edits.length - refused.length);
    for (const { list, kind } of run.views) {
      expect(list?.getSnapshot()).toMatchObject({ connection: 'online', unsent: 0, errors: { storage: null } });
      expect(list?.getSnapshot().documents).toEqual(run.expectedDocuments(kind));
      const reloaded = run.open({ kind, fetch: noNetwork }).getSnapshot();
      expect([reloaded.isLoaded, reloaded.documents]).toEqual([true, run.expectedDocuments(kind)]);
    }
    expect(Object.keys(run.stored).filter((key) => /\.(op|pushed):/.test(key))).toEqual([]);
  },
);
