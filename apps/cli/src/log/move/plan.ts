// Decides which parts of an installation move with its log. It does no I/O.
import { type CommandSettings, OP_LOGS } from '@tidemark/stores/settings';
import { usage } from '../../kit/terminal.ts';

const PARTS = ['documents', 'ids', 'queue'] as const;
export type MovablePart = (typeof PARTS)[number];

type Store = CommandSettings['RELAY_STORE'];

/** The settings that choose the stores. */
type Choices = Pick<
  CommandSettings,
  'RELAY_STORE' | 'FOLD_OP_STORE' | 'FOLD_VIEWS' | 'INGEST_DEDUPE' | 'TIDEMARK_BROKER'
>;

type FoldSource = Partial<Record<'FOLD_FEED' | 'FOLD_OPS_TABLE' | 'FOLD_SQLITE_FILE', string>>;

export interface MovePlan {
  readonly moves: Readonly<Record<MovablePart, boolean>>;
  /** What the services need afterwards, in addition to the settings that they have. */
  readonly changes: Choices & FoldSource;
}

/**
 * A part moves with the log if it is in the same store. DynamoDB has no queue. The queue moves only together with the
 * ids, whose keys depend on the erasures that it counts.
 */
export function planOf(now: CommandSettings, target: string | undefined, keep = ''): MovePlan {
  const [from, to] = [now.RELAY_STORE, OP_LOGS.find((store) => store === target)];
  if (to === undefined) throw usage(`give the store to move to: ${OP_LOGS.join(', ')}; see --help`);
  if (!OP_LOGS.includes(from)) throw usage(`RELAY_STORE: must be one of ${OP_LOGS.join(', ')}`);
  if (from === to)
    throw usage(`these settings have the log in ${to} already: run the move with those of the old store`);
  const kept = keep.split(',').filter((name) => name !== '');
  const unknown = kept.find((name) => !PARTS.some((part) => part === name));
  if (unknown !== undefined) throw usage(`--keep: there is no part ${unknown}; there are ${PARTS.join(', ')}`);
  const documents = now.FOLD_VIEWS === from && !kept.includes('documents');
  const ids = now.INGEST_DEDUPE === besideLog(from) && !kept.includes('ids');
  const queue = ids && to !== 'dynamodb' && now.TIDEMARK_BROKER === besideLog(from) && !kept.includes('queue');
  const changes = {
    RELAY_STORE: to,
    FOLD_OP_STORE: to,
    FOLD_VIEWS: documents ? to : now.FOLD_VIEWS,
    INGEST_DEDUPE: ids ? besideLog(to) : now.INGEST_DEDUPE,
    TIDEMARK_BROKER: queue ? besideLog(to) : now.TIDEMARK_BROKER,
    ...foldsFrom(to, now),
  };
  return { moves: { documents, ids, queue }, changes };
}

/** Returns the name that the settings of the ids and the queue use for the store of such a log. */
function besideLog<Name extends Store>(store: Name): Exclude<Name, 'sqlite'> | 'embedded' {
  return store === 'sqlite' ? 'embedded' : (store as Exclude<Name, 'sqlite'>);
}

/** The fold-worker has settings of its own for the place of the log, and for its feed. */
function foldsFrom(to: Store, now: CommandSettings): FoldSource {
  const { RELAY_DYNAMODB_TABLE: table, RELAY_SQLITE_FILE: file } = now;
  return {
    ...(now.FOLD_FEED !== undefined && { FOLD_FEED: to === 'dynamodb' ? 'dynamodb-streams' : 'op-store' }),
    ...(to === 'dynamodb' && now.FOLD_OPS_TABLE !== table && { FOLD_OPS_TABLE: table }),
    ...(to === 'sqlite' && file !== undefined && now.FOLD_SQLITE_FILE !== file && { FOLD_SQLITE_FILE: file }),
  };
}
