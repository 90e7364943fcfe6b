import type { Fault } from '@tidemark/kernel';
import { MemoryRoster } from '@tidemark/views/testing';
import { FoldOperator } from '../operator/fold-operator.ts';
import type { Change, Projection } from '../projections/projection.ts';
import { findDocument, findDocuments } from '../read/documents.ts';
import type { Tolerance } from '../read/kind-checks.ts';
import type { Reducer } from '../reducers/reducer.ts';
import { checkedReducers } from '../module/load.ts';
import { withBuiltIn } from '../reducers/undeclared.ts';
import type { FoldWorker, FoldWorkerOptions } from '../worker/fold-worker.ts';
import { Rig, anEvent } from './rig.ts';
import { MemoryTables, aTotal, rest, shownTotals } from './totals.ts';

export interface Entry {
  readonly account?: string;
  readonly add?: string;
}

/** The state is the text of all that was added, so it shows an event that is lost, repeated or misplaced. */
export const ACCOUNT: Projection<string, Entry> = {
  kind: 'account',
  table: 'events',
  revision: 1,
  key: ({ data }) => data.account!,
  fold(state, { data }) {
    if (data.add === '!') throw new RangeError('no such entry');
    return data.add === undefined ? null : (state ?? '') + data.add;
  },
};

/** Counts the accounts by the length of their state. */
export const LENGTH: Projection<number, Change<string>> = {
  kind: 'length',
  from: 'account',
  revision: 1,
  key: ({ data }) => [data.before, data.after].flatMap((state) => state?.length ?? []),
  fold: (state, { data }, key) => (state ?? 0) + (String(data.after?.length) === key ? 1 : -1) || null,
};

/** Keeps the last entry of each account, after `mark`. It throws at `!`. */
export const lastEntry = (mark: string, domain = 'event', kind = 'last'): Reducer => ({
  domain,
  revision: 1,
  reduce({ seq, op }) {
    const { account, add } = JSON.parse(op.value!);
    if (add === '!') throw new RangeError('no such entry');
    const cell = { kind, id: account, field: 'body', shape: 'register', member: '' } as const;
    const version = { rank: 0n, lamport: op.lamport, site: 0n, seq };
    const change = { ...cell, effect: 'register', rule: 'higher', value: `"${mark}${add}"`, version } as const;
    return { kind: 'folded', changes: [change] };
  },
});

export const STREAM = '0.events';

/** A worker with its module, and what its readers and operators call. */
export interface Deployed {
  readonly worker: FoldWorker;
  readonly operator: FoldOperator;
  /** Folds until nothing is left. */
  rest(): Promise<void>;
  /** Returns the body, null for a 404, or the code and message of the fault. */
  read(kind: string, id: string, stream?: string): Promise<unknown>;
  /** Like `read`, but returns the body with the watermark and the warning. */
  inspect(kind: string, id: string, tolerance?: Tolerance): Promise<unknown>;
  list(kind: string, options?: ListOptions): Promise<unknown>;
}

interface ListOptions {
  readonly after?: string;
  readonly prefix?: string;
  readonly skip?: boolean;
}

/** The table `events` with a total that counts them, and workers whose modules a test chooses. */
export class ProjectionRig extends Rig {
  readonly tables = new MemoryTables();
  readonly roster = new MemoryRoster(this.time);
  readonly living = new Map<string, Deployed>();
  #sent = 0;

  constructor() {
    super();
    this.setFile(STREAM);
  }

  setFile(stream: string, members: object = {}): void {
    const totals = [aTotal('all')];
    this.tables.put(stream, { table: 'events', revision: 1, indexed: [], totals, ordered: true, ...members });
  }

  /** `digests` stands for the code of the module, and then for FOLD_SAME_CODE. */
  deploy(module: object, digests = 'a', options: Partial<FoldWorkerOptions> = {}): Deployed {
    const { reducers, projections } = checkedReducers(module, 'module.ts', digests.split(','));
    const loaded = { reducers: withBuiltIn(reducers), projections, openEmitLog: async () => this.opStore, ...options };
    const worker = this.worker({ tables: this.tables, totalWaitMs: 0, ...loaded });
    const { opStore, time: clock } = this;
    const { views = this.views } = options;
    return {
      worker,
      operator: new FoldOperator({ worker, views, opStore, clock, ...loaded }),
      rest: () => rest(worker),
      read: (kind, id, stream = STREAM) =>
        findDocument(views, stream, kind, id, worker.notices).then(
          (found) => found && JSON.parse(found.text).fields.body,
          describe,
        ),
      inspect: (kind, id, tolerance) =>
        findDocument(views, STREAM, kind, id, worker.notices, tolerance).then((found) => {
          const { fields, folded_through: through } = JSON.parse(found!.text);
          return { body: fields.body, through, warning: found!.warning };
        }, describe),
      list: (kind, { after = null, prefix, skip } = {}) =>
        findDocuments(views, STREAM, kind, after, 100, [], worker.notices, prefix, skip ? 'paused' : 'none').then(
          ({ text }) => {
            const { documents, next, failed } = JSON.parse(text);
            return { ids: documents.map(({ id }: { id: string }) => id), next, failed };
          },
          describe,
        ),
    };
  }

  /** Deploys a worker that is in the roster until it is stopped. */
  start(workerId: string, module: object, digests: string, options: Partial<FoldWorkerOptions> = {}): Deployed {
    const membership = { roster: this.roster, workerId, leaseMs: 1e9, divides: false };
    const deployed = this.deploy(module, digests, { membership, sweepMs: 1e9, ...options });
    this.living.set(workerId, deployed);
    return deployed;
  }

  async stop(workerId: string): Promise<void> {
    this.living.delete(workerId);
    await this.roster.leave(workerId);
  }

  /** Lets the started workers take turns for long enough to end all their work. */
  async run(): Promise<void> {
    for (let round = 0; round < 20; round++) for (const { worker } of this.living.values()) await worker.tick();
  }

  /** The numbers of the shown epoch and of the build. */
  async epochsOf(stream = STREAM): Promise<(number | undefined)[]> {
    return [(await this.views.mark(stream))?.epoch, (await this.views.build(stream))?.epoch];
  }

  /** `a1` adds `1` to the account `a`, and `a` closes it. An empty entry has no account. */
  async post(entries: string, stream = STREAM): Promise<void> {
    for (const [account, add] of entries.split(' ')) {
      this.#sent++;
      await this.append(stream, anEvent(`e${this.#sent}`, this.#sent, { value: JSON.stringify({ account, add }) }));
    }
    await this.announce(stream);
  }

  async countedEvents(): Promise<number> {
    return JSON.parse(Object.values(await shownTotals(this.views, STREAM, 'all'))[0]!).count;
  }
}

const describe = ({ code, message }: Fault): string => `${code}: ${message}`;
