// The closed list of reasons for which a read gets a 409, each with its one wording and its fix.
import { Fault, READS_REFUSED, REIMPORT_FIX, SPLIT_FOR_GOOD, quoteShort } from '@tidemark/kernel';
import type { ParkedOp } from '@tidemark/views';
import { parseStreamName } from '@tidemark/wire';
import { quoted } from '@tidemark/wire/checks';

const json = JSON.stringify;

const NEW_TABLE = 'import the events into a new table';
const UNPARK = 'fix that and run tidemark fold retry, or give the op up with tidemark fold drop';

const lacksReducers = (stream: string, names: readonly string[]): string =>
  `${json(stream)} was folded with reducers that this worker does not have (${names.join(', ')})`;

const hasPartitions = ([table, ...partitions]: readonly string[]): string =>
  `${table} has the partitions ${partitions[0]} to ${partitions.at(-1)}`;

/**
 * These concern every reader of a kind until an operator acts (PRJ-2, PRJ-4). Each text follows READS_REFUSED, in the
 * response and in the warnings of the worker alike.
 */
const OF_VIEW = {
  unordered: (stream: string, table: string) =>
    `${json(stream)} has projections, but no valid table file that states "ordered": ` +
    `run tidemark table ordered ${table} on --tenant ${parseStreamName(stream)?.tenant}, ` +
    'or off if the events of a request may pass each other',
  split: (stream: string, hasKey: boolean) =>
    `${json(stream)} is split, and its partitions have no common order, which its projections need: ` +
    (hasKey
      ? 'only a projection of a "table" can use their partition key'
      : 'use another table, or put "partition_key" back into its file if it had one'),
  'events-unplaced': (stream: string) =>
    `${stream} has events that no partition key has placed: void them, or ${NEW_TABLE}`,
  'voids-ignored': (stream: string, problem: string) =>
    `the states of ${json(stream)} do not follow the "void" list: ${problem}`,
  'name-taken': (kind: string) => `a total and a projection are both named ${kind}: rename one of them`,

  'projection-missing': (kinds: readonly string[], sameCode: string | null) =>
    `FOLD_REDUCERS lacks the projection ${kinds.join(' and ')}: ` +
    `put it back, or delete its states with tidemark fold remove ${kinds.join(' ')}` +
    (sameCode === null ? '' : `; if the others are unchanged, also set FOLD_SAME_CODE=${sameCode}`),
  'projection-changed': (stream: string, sameCode: string | null) =>
    `ops were deleted from ${json(stream)}, so its projections cannot be rebuilt for the changed module: ` +
    'undo the change, or give each a higher revision and keepsState: true, to continue from the stored states' +
    (sameCode === null ? '' : `; for those whose results are unchanged, set FOLD_SAME_CODE=${sameCode} instead`),
  'projection-added': (stream: string, kind: string) =>
    `ops were deleted from ${json(stream)}, so the new projection ${kind} cannot be computed: ${NEW_TABLE}`,
  'reducer-missing': (stream: string, names: readonly string[]) =>
    `${lacksReducers(stream, names)}: set FOLD_REDUCERS to the file that declares them`,
  'reducer-older': (stream: string, names: readonly string[]) =>
    `${lacksReducers(stream, names)}, and ops were deleted, so it cannot be rebuilt: ` +
    'give FOLD_REDUCERS these domains with higher revisions',
  'release-later': (stream: string, names: readonly string[]) =>
    `${lacksReducers(stream, names)}: run the same version of Tidemark in all fold-workers`,
  'reducer-changed': (domain: string, what: 'code' | 'declaration', sameCode: string | null) =>
    `the ${what} of domain ${json(domain)} has changed, and ops were deleted, so no rebuild is possible: ` +
    'raise its revision to fold only new ops' +
    (sameCode === null ? '' : `, or set FOLD_SAME_CODE=${sameCode} if the edit changes no result`),

  'deleted-unfolded': (stream: string, floor: bigint) =>
    `ops of ${json(stream)} up to seq ${floor} were deleted before they were folded: ${REIMPORT_FIX}`,
  'deleted-in-pause': (stream: string, pausedAt: bigint) =>
    `the projections of ${json(stream)} have paused at seq ${pausedAt}, and later ops were deleted: ${REIMPORT_FIX}`,
  'late-or-lost': (stream: string) =>
    `an op of ${json(stream)} came late or was lost, and others were deleted: ${REIMPORT_FIX}`,
  'lost-in-restore': (stream: string, after: bigint, mayAccept: boolean) =>
    `the states of ${json(stream)} have events after seq ${after}, which a restore has lost, ` +
    `and ops were deleted, so no rebuild can take them out: ${REIMPORT_FIX}` +
    (mayAccept
      ? `; to keep the states, do not resend those events, and run tidemark fold rebuild ${quoted(stream)} --accept-loss`
      : ''),
  'records-lost': (stream: string, from: bigint) =>
    `a restore or an erasure has lost records that ${json(stream)} has emitted for events from seq ${from} on, ` +
    'and ops were deleted, so no rebuild can emit them again: ' +
    'if you have restored the log, restore the views too, as of before it; ' +
    `to go on without those records, run tidemark fold rebuild ${quoted(stream)} --accept-loss`,
  'op-unreadable': (stream: string, seq: bigint) =>
    `the op of ${json(stream)} with seq ${seq} cannot be read: ` +
    'repair what tidemark log verify finds, and run tidemark fold rebuild',

  // These three repeat a warning that the readers of totals, or the log of the worker, get too.
  'commits-lost': (warning: string) => warning,
  'rebuild-held-back': (warning: string) => warning,
  'cannot-emit': (warning: string) => warning,
};

/** These depend on what a request asks for. They may quote an event, so no warning of the worker repeats them. */
const OF_REQUEST = {
  /** `key` is null if any key may lack the event. */
  'key-failed': (kind: string, key: string | null, event: string, reason: string, fix: string) =>
    key === null
      ? `any key of the projection ${quoteShort(kind)} may lack ${event}: ${reason}; ${fix}; ` +
        'failed=skip reads the states all the same'
      : `the key ${json(key)} of the projection ${quoteShort(kind)} lacks ${event}: ${reason}; ${fix}; ` +
        'failed=skip reads the other keys',
  'owner-failed': (kind: string, owner: string, event: string, reason: string, fix: string) =>
    `any key of ${json(owner)} in the projection ${quoteShort(kind)} may lack ${event}: ${reason}; ${fix}; ` +
    'failed=skip reads the states all the same',
  'document-parked': (kind: string, id: string | null, op: string, reason: string) =>
    `the document ${json(id)} of kind ${quoteShort(kind)} lacks the op ${op}, which is parked: ${reason}; ${UNPARK}`,
  'op-parked': ({ seq, reason }: ParkedOp) =>
    `the op with seq ${seq} is parked, so the documents lack it: ${reason}; ${UNPARK}`,
  'push-parked': (kind: string, { seq, reason }: ParkedOp) =>
    `documents of kind ${quoteShort(kind)} may lack the op with seq ${seq}, which is parked: ${reason}; ${UNPARK}; ` +
    'failed=skip reads them all the same',

  'total-uncomputed': (stream: string, kind: string, problem: string) =>
    `stream ${json(stream)} has no total ${json(kind)}: ${problem}`,
  'totals-differ': (stream: string, kind: string, fix: string) =>
    `the streams of ${stream} define the total ${json(kind)} differently, so it cannot be added up: ${fix}`,
  'no-documents': (stream: string, problem: string | null) =>
    `stream ${json(stream)} has no documents of its records, because of "documents": false: ` +
    (problem ?? 'read its totals, or get its events with tidemark pull'),

  // These five requests cannot cover all streams of a table (PAR-6).
  'seq-of-table': (streams: readonly string[]) =>
    `${hasPartitions(streams)}; each has its own seqs: use min_seq=head, or min_op`,
  'parts-of-table': (streams: readonly string[]) =>
    `${hasPartitions(streams)}; read the whole document, or its parts in a partition`,
  'changes-of-table': (streams: readonly string[], isProjected: boolean) =>
    `${hasPartitions(streams)}; their changes have no common order: poll the documents` +
    (isProjected ? '' : ', or follow a partition'),
  'record-spread': (streams: readonly string[]) =>
    `${hasPartitions(streams)}; a record is in several of them, as happens if the table file has "entity": ` +
    SPLIT_FOR_GOOD,
  'kind-unmergeable': (streams: readonly string[], kind: string) =>
    `${hasPartitions(streams)}; the kind ${json(kind)} is written by a reducer, and cannot be merged: ` +
    'use a total, or read each partition',

  'not-for-partition': (table: string) =>
    `a projection is not read from one partition, but by the name of its table, ${table}`,
  'changes-of-follower': () => 'the log does not tell which keys of a projection with "from" change: poll its list',
  'changes-of-failures': () => 'the log does not tell which keys fail: poll their list',

  // A customer gets this in place of every other reason (OWN-1).
  'own-states': () => 'these states cannot be shown now: ask the operator of this service',
};

const WORDINGS = { ...OF_VIEW, ...OF_REQUEST };

export type RefusalReason = keyof typeof WORDINGS;

export class ReadRefusal<Reason extends RefusalReason = RefusalReason> extends Fault {
  readonly reason: RefusalReason;
  /** The message without READS_REFUSED. */
  readonly why: string;

  constructor(reason: Reason, ...facts: Parameters<(typeof WORDINGS)[Reason]>) {
    const why = (WORDINGS[reason] as (...facts: unknown[]) => string)(...facts);
    super('conflict', reason in OF_VIEW ? READS_REFUSED + why : why);
    this.reason = reason;
    this.why = why;
  }
}
