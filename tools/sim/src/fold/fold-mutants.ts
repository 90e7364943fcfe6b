import type { FeedBatch } from '@tidemark/feed';
import type { FencedOp, OpStore } from '@tidemark/op-store';
import type { FoldRules } from '@tidemark/tables';
import type { Revisions, StoredMark, ViewChange, Views, WatermarkState } from '@tidemark/views';
import { rewriting } from '../mutants/rewriting.ts';
import type { SimProcess } from '../scheduler/sim-process.ts';
import type { Wrap } from '../world.ts';
import type { WorkerParts } from './fold-host.ts';
import type { FoldMutant } from './fold-world.ts';
import { FOLLOWER, SOURCE } from './sim-projections.ts';

/** A fold that is wrong in one way, the case in which it must be caught, and what the judges say. */
export interface CaughtMutant extends FoldMutant {
  readonly caughtIn: string;
  readonly caught: RegExp;
  /** Where the search begins, if the first seeds miss it. */
  readonly firstSeed?: number;
}

type SaveMark = Views['saveMark'];

const saving =
  (how: (views: Views, ...save: Parameters<SaveMark>) => ReturnType<SaveMark>) =>
  (parts: WorkerParts): WorkerParts => {
    const { views } = parts;
    const saveMark: SaveMark = (...save) => how(views, ...save);
    return { ...parts, views: proxied(views, { saveMark }) };
  };

/** The port with some calls in another way. */
function proxied<Port extends object>(port: Port, instead: Partial<Port>): Port {
  return new Proxy(port, {
    get: (target, name) => {
      const member: unknown = Reflect.get(name in instead ? instead : target, name);
      return typeof member === 'function' && !(name in instead) ? (member.bind(target) as unknown) : member;
    },
  });
}

/** Everything up to the highest folded seq counts as folded. */
const highest = (views: Views, stream: string, epoch: number, state: WatermarkState, version: number, of: Revisions) =>
  views.saveMark(stream, epoch, { ...state, foldedThrough: topOf(state), ahead: [], holes: [] }, version, of);

const topOf = ({ ahead, foldedThrough }: WatermarkState) => ahead.at(-1)?.to ?? foldedThrough;

/** A refused save is sent again for whatever mark `found` finds. */
const insisting =
  (found: (views: Views, stream: string, epoch: number) => Promise<StoredMark | null>) =>
  async (views: Views, ...[stream, epoch, state, version, of]: Parameters<SaveMark>) => {
    if ((await views.saveMark(stream, epoch, state, version, of)) === 'saved') return 'saved';
    const other = await found(views, stream, epoch);
    return other === null ? 'conflict' : views.saveMark(stream, other.epoch, state, other.version, of);
  };

const anyShown = (views: Views, stream: string) => views.mark(stream);

async function sameEpoch(views: Views, stream: string, epoch: number): Promise<StoredMark | null> {
  const shown = await views.mark(stream);
  return shown?.epoch === epoch ? shown : null;
}

const PATIENCE_MS = 1000;

/** What was missing for a second will never come. */
function impatient(parts: WorkerParts, process: SimProcess): WorkerParts {
  const { opStore } = parts;
  const sinceMs = new Map<string, number>();
  const burnedThrough = async (stream: string, after: bigint): Promise<bigint> => {
    const proved = await opStore.burnedThrough(stream, after);
    const name = `${stream}/${after}`;
    const firstMs = sinceMs.get(name) ?? process.monotonic();
    sinceMs.set(name, firstMs);
    return proved === after && process.monotonic() - firstMs > PATIENCE_MS ? after + 1n : proved;
  };
  return { ...parts, opStore: proxied(opStore, { burnedThrough }) };
}

function hasty(parts: WorkerParts): WorkerParts {
  const { feed } = parts;
  const read = async (...wait: Parameters<typeof feed.read>): Promise<FeedBatch> => {
    const batch = await feed.read(...wait);
    await feed.checkpoint(batch.position);
    return batch;
  };
  return { ...parts, feed: proxied(feed, { read }) };
}

const orphaned: Wrap = rewriting(() => async (_send, { constructor: { name } }, pass) => {
  const answer = await pass();
  if (name !== 'DescribeStreamCommand') return answer;
  const description = answer['StreamDescription'] as { readonly Shards: readonly { ParentShardId?: string }[] };
  for (const shard of description.Shards) delete shard.ParentShardId;
  return answer;
});

const unfenced: Wrap = rewriting(() => (_send, { constructor: { name }, input }, pass) => {
  if (name === 'PutItemCommand' && input['Item'] !== undefined && 'leaseKey' in (input['Item'] as object)) {
    delete input['ConditionExpression'];
    delete input['ExpressionAttributeValues'];
  }
  return pass();
});

const soonOver: Wrap = rewriting(() => async (_send, { constructor: { name } }, pass) => {
  const answer = await pass();
  const isEmpty = name === 'GetRecordsCommand' && (answer['Records'] as readonly unknown[]).length === 0;
  if (isEmpty) delete answer['NextShardIterator'];
  return answer;
});

/** Whatever was lost with records that are gone, nobody looks for it: no census is wanted but the first. */
const forgetful: Wrap = rewriting(() => (_send, { constructor: { name }, input }, pass) => {
  const row = input['Item'] as Record<string, { S?: string }> | undefined;
  if (name === 'PutItemCommand' && row?.['leaseKey']?.S === 'control') {
    const control = JSON.parse(row['checkpoint']?.S ?? '{}') as object;
    input['Item'] = { ...row, checkpoint: { S: JSON.stringify({ ...control, census: 1 }) } };
  }
  return pass();
});

export const FOLD_MUTANTS: Readonly<Record<string, CaughtMutant>> = {
  'mark = max(seq)': { meddle: saving(highest), caughtIn: 'fold-add-era', caught: /FLD-1/ },
  'hole passed by time': { meddle: impatient, caughtIn: 'fold-add-era', caught: /FLD-1: .* is stored below a mark/ },
  'checkpoint before effect': { meddle: hasty, caughtIn: 'fold-storm', caught: /FLD-9/ },
  'child before parent': { wrapStreams: orphaned, caughtIn: 'fold-storm', caught: /FLD-4: .* before its parent/ },
  'lease without fencing': {
    wrapTables: unfenced,
    caughtIn: 'fold-storm',
    caught: /FLD-5: the (checkpoint|lease epoch)/,
  },
  'epoch unchecked': { meddle: saving(insisting(anyShown)), caughtIn: 'fold-upgrade', caught: /FLD-1|FLD-5/ },
  'range union lost': { meddle: saving(insisting(sameEpoch)), caughtIn: 'fold-storm', caught: /FLD-5: the mark/ },
  'empty page = end': { wrapStreams: soonOver, caughtIn: 'fold-storm', caught: /FLD-4: .* before its end/ },
  'trimmed = skip': { wrapTables: forgetful, caughtIn: 'fold-outage', caught: /wedged: .* is never folded/ },
};

/** Every total, or only this kind, seems to have counted nothing of the next page. */
function blindToSeqs(parts: WorkerParts, only?: string): WorkerParts {
  const { views } = parts;
  const registers: Views['registers'] = async (...asked) => {
    if (only !== undefined && asked[2] !== only) return views.registers(...asked);
    const found = [...(await views.registers(...asked))];
    return new Map(found.map(([id, { value, version }]) => [id, { value, version: { ...version, seq: 0n } }]));
  };
  return { ...parts, views: proxied(views, { registers }) };
}

export const TOTALS_MUTANTS: Readonly<Record<string, CaughtMutant>> = {
  'ignores the void list': {
    caughtIn: 'fold-erased',
    caught: /TOT-1: .* per_customer c0 is/,
    meddle: (parts) => {
      const { tables } = parts;
      const rulesOf = (stream: string): FoldRules => ({ ...(tables!.rulesOf(stream) as FoldRules), void: undefined });
      return { ...parts, tables: tables && { ...tables, rulesOf } };
    },
  },
  'lets the rows of an erased epoch reach the shown one': {
    caughtIn: 'fold-erased',
    caught: /ERA-1: .* has a row of an erased op/,
    firstSeed: 28,
    wrapViews: (views) => {
      const apply: Views['apply'] = async (stream, epoch, ...rest) => {
        const shown = await views.mark(stream);
        return views.apply(stream, shown?.notes?.erasedThrough ? Math.max(epoch, shown.epoch) : epoch, ...rest);
      };
      return proxied(views, { apply });
    },
  },
  'seq of a total unchecked': { meddle: (parts) => blindToSeqs(parts), caughtIn: 'fold-totals', caught: /TOT-1/ },
};

/** The changes of this kind are held back until the worker has stored something else. */
const storingLast =
  (kind: string) =>
  (parts: WorkerParts): WorkerParts => {
    const { views } = parts;
    const held = new Map<string, ViewChange[]>();
    const apply: Views['apply'] = async (stream, epoch, changes) => {
      const name = `${stream} ${epoch}`;
      const earlier = held.get(name) ?? [];
      if (changes.every((change) => change.kind === kind)) return void held.set(name, [...earlier, ...changes]);
      held.delete(name);
      await views.apply(stream, epoch, changes);
      if (earlier.length > 0) await views.apply(stream, epoch, earlier);
    };
    return { ...parts, views: proxied(views, { apply }) };
  };

/** The worker goes on while its records wait in a buffer. */
function bufferingRecords(parts: WorkerParts, process: SimProcess): WorkerParts {
  const { opStore } = parts;
  const append: OpStore['append'] = async (stream, ops) => {
    process
      .sleep(1000)
      .then(() => opStore.append(stream, ops))
      .catch(() => {});
    return [];
  };
  return { ...parts, opStore: proxied(opStore, { append }) };
}

function reversingRecords(parts: WorkerParts): WorkerParts {
  const { opStore } = parts;
  const append: OpStore['append'] = (stream, ops) => opStore.append(stream, ops.toReversed());
  return { ...parts, opStore: proxied(opStore, { append }) };
}

/** Each epoch seems to emit from the first event. */
function forgettingStarts(parts: WorkerParts): WorkerParts {
  const { views } = parts;
  const registers: Views['registers'] = async (stream, epoch, kind, ...rest) => {
    const rows = await views.registers(stream, epoch, kind, ...rest);
    if (kind !== `(emits) ${SOURCE}`) return rows;
    return new Map([...rows].map(([id, row]) => [id, { ...row, version: { ...row.version, lamport: 1n } }]));
  };
  return { ...parts, views: proxied(views, { registers }) };
}

/** Changes the ops of a void's records before they are appended. */
function changingVoidRecords(change: (op: FencedOp, process: SimProcess) => FencedOp) {
  return (parts: WorkerParts, process: SimProcess): WorkerParts => {
    const { opStore } = parts;
    const changed = (op: FencedOp): FencedOp => (op.value?.includes('"before":') ? change(op, process) : op);
    const append: OpStore['append'] = (stream, ops) => opStore.append(stream, ops.map(changed));
    return { ...parts, opStore: proxied(opStore, { append }) };
  };
}

export const STATES_MUTANTS: Readonly<Record<string, CaughtMutant>> = {
  'seq of a state unchecked': {
    meddle: (parts) => blindToSeqs(parts, SOURCE),
    caughtIn: 'fold-states',
    caught: /PRJ-1: .* trip c\d is/,
    firstSeed: 16,
  },
  'follower stored after its source': {
    meddle: storingLast(FOLLOWER),
    caughtIn: 'fold-states',
    caught: /PRJ-1: .* stop \d is/,
    firstSeed: 5,
  },
  'failure stored after its key is hidden': {
    meddle: storingLast(`(failed) ${SOURCE}`),
    caughtIn: 'fold-states',
    caught: /PRJ-1: .* trip c6 is undefined/,
    firstSeed: 11,
  },
  'edit of a reducer unnoticed': {
    meddle: (parts) => ({ ...parts, reducers: parts.reducers.map(({ digest: _, ...reducer }) => reducer) }),
    caughtIn: 'fold-edits',
    caught: /PRJ-4: a read of stamp .* and no warning/,
    firstSeed: 5,
  },
  'state stored before its record': {
    meddle: bufferingRecords,
    caughtIn: 'fold-emits',
    caught: /PRJ-5: .* has no record/,
    firstSeed: 20,
  },
  'records stored in reverse': {
    meddle: reversingRecords,
    caughtIn: 'fold-emits',
    caught: /PRJ-5: .* has its record after/,
  },
  "a void's op id differs by worker": {
    meddle: changingVoidRecords((op, { name }) => ({ ...op, opId: op.opId + name })),
    caughtIn: 'fold-emits-voided',
    caught: /PRJ-5: .* has a second record of the void/,
    firstSeed: 3,
  },
  "a void's op id lacks the key": {
    meddle: changingVoidRecords((op) => ({ ...op, opId: 'void' })),
    caughtIn: 'fold-emits-voided',
    caught: /PRJ-5: .* has no record of the void/,
    firstSeed: 12,
  },
  'history emitted again': {
    meddle: forgettingStarts,
    caughtIn: 'fold-emits-edited',
    caught: /PRJ-5: .* although its states had been shown before/,
    firstSeed: 30,
  },
};
