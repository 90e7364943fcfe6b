import { type JsonValue, writeJson } from '@tidemark/wire';

/** What a service said it has taken. */
export interface Accepted {
  readonly stream: string;
  readonly opId: string;
  readonly kind: string;
  readonly id: string;
  /** JSON text without blanks, its keys in the order in which they were sent. */
  readonly body: string;
  /** A client that sent one after the other: the log has them in that order. */
  readonly by?: string;
  /** When it was accepted, for the search in the logs. */
  readonly at?: string;
}

/** What the log holds of one stream, in its order. */
export interface LoggedOp {
  readonly opId: string;
  readonly targetKind: string;
  readonly targetId: string;
  readonly lamport: bigint;
}

/** By `kind id`: the field `body` of each folded document of a stream. */
export type View = ReadonlyMap<string, JsonValue | undefined>;

export const documentKey = (kind: string, id: string) => `${kind} ${id}`;

/** Everything that was accepted, to be held against the log and the view in the end. */
export class LoadLedger {
  readonly #streams = new Map<string, Map<string, Accepted>>();
  #size = 0;

  /** An op id that is accepted again is the same op. */
  add(accepted: Accepted): void {
    const { stream, opId } = accepted;
    const ops = this.#streams.get(stream) ?? new Map<string, Accepted>();
    this.#streams.set(stream, ops);
    if (!ops.has(opId)) this.#size += 1;
    ops.set(opId, accepted);
  }

  get size(): number {
    return this.#size;
  }

  get streams(): readonly string[] {
    return [...this.#streams.keys()];
  }

  /** One line for each promise that is broken in a stream; `log` and `view` are what was read there. */
  violations(stream: string, log: readonly LoggedOp[], view: View): string[] {
    const ops = this.#streams.get(stream) ?? new Map<string, Accepted>();
    const times = countsOf(log);
    return [
      ...[...times].filter(([, n]) => n > 1).map(([opId, n]) => `${stream}: op ${opId} is in the log ${n} times`),
      ...[...ops.keys()]
        .filter((opId) => !times.has(opId))
        .map((opId) => `${stream}: op ${opId} was accepted and lost`),
      ...misplaced(stream, [...ops.values()], log),
      ...[...ops.values()].flatMap((op) => viewProblem(op, view)),
      ...strays(stream, log, view, ops),
      ...invented(stream, log, view),
    ];
  }
}

function misplaced(stream: string, ops: readonly Accepted[], log: readonly LoggedOp[]): string[] {
  const places = new Map(log.map(({ opId }, place) => [opId, place]));
  const last = new Map<string, number>();
  return ops.flatMap(({ opId, by, at }) => {
    const place = places.get(opId);
    if (by === undefined || place === undefined) return [];
    const before = last.get(by) ?? -1;
    last.set(by, Math.max(place, before));
    const when = at === undefined ? '' : ` (accepted ${at})`;
    return place > before
      ? []
      : [`${stream}: op ${opId} of ${by} is in the log before one that was sent earlier${when}`];
  });
}

/**
 * What op ids do not show: an event that is stored again under another one, an op that would lose to an earlier one,
 * one that is not folded.
 */
function strays(
  stream: string,
  log: readonly LoggedOp[],
  view: View,
  accepted: ReadonlyMap<string, Accepted>,
): string[] {
  const writers = new Map<string, string>();
  return log.flatMap(({ opId, targetKind, targetId, lamport }, place) => {
    const key = documentKey(targetKind, targetId);
    const first = writers.get(key);
    if (first !== undefined)
      return first === opId ? [] : [`${stream}: ${key} is in the log as ${first} and as ${opId}`];
    writers.set(key, opId);
    if (lamport <= (log[place - 1]?.lamport ?? -1n)) return [`${stream}: the lamport of op ${opId} does not rise`];
    return accepted.has(opId) || view.has(key) ? [] : [`${stream}: ${key} is in the log, and not in the view`];
  });
}

/** Every op of the tests sets a document of its own, so a view has as many as the log has targets. */
function invented(stream: string, log: readonly LoggedOp[], view: View): string[] {
  const made = new Set(log.map(({ targetKind, targetId }) => documentKey(targetKind, targetId)));
  return [...view.keys()].filter((key) => !made.has(key)).map((key) => `${stream}: no op in the log made ${key}`);
}

function viewProblem({ stream, kind, id, body }: Accepted, view: View): string[] {
  const folded = view.get(documentKey(kind, id));
  if (folded === undefined) return [`${stream}: ${kind} ${id} is not in the view`];
  const text = writeJson(folded);
  return text === body ? [] : [`${stream}: ${kind} ${id} is ${text} in the view, and ${body} was accepted`];
}

function countsOf(log: readonly LoggedOp[]): ReadonlyMap<string, number> {
  const counts = new Map<string, number>();
  for (const { opId } of log) counts.set(opId, (counts.get(opId) ?? 0) + 1);
  return counts;
}
