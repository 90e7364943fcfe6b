import { isLater, type Op } from './op.ts';

/** What a writer must not forget. With `localStorage` every assignment may throw, and other tabs change it too. */
export type State = Record<string, string>;

/** Null if the stream is not known. */
type Stream = string | null;
type Shelf = 'op' | 'pushed';
type PushedOp = readonly [op: Op, seq: number];

/**
 * The ops in the state of a writer, one key for each:
 *
 * - `NAME.op:"STREAM".ID` waits for a push to that stream. Earlier releases do not read it, so cannot send it
 *   elsewhere.
 * - `NAME.op.ID` waits for the next push to any stream. Earlier releases write only these.
 * - `NAME.pushed:"STREAM".ID` and `NAME.pushed.ID` are stored, and may be missing in the documents.
 */
export class KeptOps {
  readonly #state: State;
  readonly #name: string;
  /**
   * Pushed ops by key, until documents contain them; null until `pending` is called, since nothing else removes them.
   * They are in the state too, but a tab with newer documents removes them there.
   */
  #pushed: Map<string, PushedOp> | null = null;

  constructor(state: State, name: string) {
    this.#state = state;
    this.#name = name;
  }

  /** Throws if the state is full. */
  add(op: Op, stream: Stream): void {
    this.#state[this.#prefix('op', stream) + op.opId] = JSON.stringify(op);
  }

  /** The ops of the stream and those without one, the earliest first. With null, those of all streams. */
  waiting(stream: Stream): Op[] {
    return inOrder(this.#read<Op>('op', stream).map(([, op]) => op));
  }

  /** The ids of `waiting`, for which no op is read. */
  waitingIds(stream: Stream): Set<string> {
    return new Set(this.#keys('op', stream).map(idIn));
  }

  /** How many ops wait for other streams. */
  countElsewhere(stream: string): number {
    return this.#keys('op', null).filter((key) => !this.#isOf(key, 'op', stream)).length;
  }

  /** From now on the ops without a stream, and those with these ids, wait for this stream. */
  assign(stream: string, opIds: ReadonlySet<string>): void {
    const [own, none] = [this.#prefix('op', stream), this.#prefix('op', null)];
    for (const key of this.#keys('op', null)) {
      const opId = idIn(key);
      if (key.startsWith(own) || !(key.startsWith(none) || opIds.has(opId))) continue;
      const text = this.#state[key];
      if (text && saved(this.#state, own + opId, text)) delete this.#state[key];
    }
  }

  /** Notes the new lamport of a waiting op, if there is room. */
  replace(op: Op, stream: string): void {
    saved(this.#state, this.#prefix('op', stream) + op.opId, JSON.stringify(op));
  }

  /** The op waits no longer: the stream has it at or below this seq. */
  markPushed(op: Op, stream: string, seq: number): void {
    for (const keptFor of [stream, null]) delete this.#state[this.#prefix('op', keptFor) + op.opId];
    if (this.#pushed === null) return;
    const key = this.#prefix('pushed', stream) + op.opId;
    this.#pushed.set(key, [op, seq]);
    // Without room the op is still safe in the log, and pushing on makes room.
    saved(this.#state, key, JSON.stringify([op, seq]));
  }

  /** Lists the keys of the state only for an op that does not wait for this stream. */
  drop(opId: string, stream: Stream): void {
    const near = [stream, null].map((keptFor) => this.#prefix('op', keptFor) + opId);
    const keys = near.some((key) => this.#state[key]) ? near : this.#keys('op', null);
    for (const key of keys) if (idIn(key) === opId) delete this.#state[key];
  }

  /** The waiting ops, and the pushed ones above `foldedThrough`. Forgets the other pushed ones, unless `isKept`. */
  pending(stream: Stream, foldedThrough: number, isKept?: (op: Op) => boolean): Op[] {
    const pushed = (this.#pushed ??= new Map<string, PushedOp>());
    const ops = this.waiting(stream);
    for (const [key, kept] of this.#read<PushedOp>('pushed', stream)) pushed.set(key, kept);
    for (const [key, [op, seq]] of pushed) {
      if (!this.#isOf(key, 'pushed', stream)) continue;
      if (seq > foldedThrough) ops.push(op);
      else {
        pushed.delete(key);
        if (!isKept?.(op)) delete this.#state[key];
      }
    }
    return inOrder(ops);
  }

  #read<T>(shelf: Shelf, stream: Stream): (readonly [key: string, kept: T])[] {
    return this.#keys(shelf, stream).flatMap((key) => {
      const text = this.#state[key]; // Another tab may have removed it by now.
      return text ? [[key, JSON.parse(text) as T] as const] : [];
    });
  }

  #keys(shelf: Shelf, stream: Stream): string[] {
    return Object.keys(this.#state).filter((key) => this.#isOf(key, shelf, stream));
  }

  #isOf(key: string, shelf: Shelf, stream: Stream): boolean {
    const withStream = stream === null ? `${this.#name}.${shelf}:"` : this.#prefix(shelf, stream);
    return key.startsWith(withStream) || key.startsWith(this.#prefix(shelf, null));
  }

  #prefix(shelf: Shelf, stream: Stream): string {
    return `${this.#name}.${shelf}${stream === null ? '' : `:${JSON.stringify(stream)}`}.`;
  }
}

/** Returns the stem, and the keys that continue it with a dot or a colon. */
export const keysOf = (state: State, stem: string): string[] =>
  Object.keys(state).filter((key) => key === stem || key.startsWith(`${stem}.`) || key.startsWith(`${stem}:`));

/** False if the state is full. */
export function saved(state: State, key: string, text: string): boolean {
  try {
    state[key] = text;
    return true;
  } catch {
    return false;
  }
}

/** The ids that writers make contain no dot. */
const idIn = (key: string): string => key.slice(key.lastIndexOf('.') + 1);

/** Each op once: another tab may be moving it from one key to another. */
function inOrder(ops: readonly Op[]): Op[] {
  const byId = new Map(ops.map((op) => [op.opId, op]));
  return [...byId.values()].sort((a, b) => Number(isLater(a, b)) - Number(isLater(b, a)));
}
