import { ServiceError, type ServiceErrorDetail } from '../../service.ts';
import { saved, type State } from '../kept-ops.ts';
import { isLater, type Op } from '../op.ts';
import type { Pushed } from '../writer.ts';

type Refusal = Pushed['refused'][number];

interface StoredRefusal extends Pick<ServiceErrorDetail, 'status' | 'outcome'> {
  readonly op: Op;
  readonly message: string;
}

/** The refused edits that one list shows: the stored ones of its kind, and those that it has pushed itself. */
export class Refusals {
  readonly #state: State;
  readonly #prefix: string;
  readonly #kind: string;
  /** By key. A refusal that was stored and has left the state was dismissed in another list. */
  readonly #shown = new Map<string, { readonly refusal: Refusal; readonly isStored: boolean }>();
  readonly #seen = new Set<string>();

  constructor(state: State, prefix: string, kind: string) {
    this.#state = state;
    this.#prefix = prefix;
    this.#kind = kind;
  }

  /** Without room for the value, the rest is written through `edits`, which may evict a cache. */
  store({ op, error: { message, status, outcome } }: Refusal, edits: State): void {
    const text = JSON.stringify({ op, message, status, outcome } satisfies StoredRefusal);
    const key = this.#prefix + op.opId;
    if (!saved(this.#state, key, text)) saved(edits, key, withoutValue(text));
  }

  /** Shows a refusal of any kind, unless this list has shown it before. */
  show(refusal: Refusal): void {
    const key = this.#prefix + refusal.op.opId;
    if (refusal.op.targetKind === this.#kind && this.#seen.has(key)) return;
    this.#seen.add(key);
    this.#shown.set(key, { refusal, isStored: key in this.#state });
  }

  /** Returns them in the order of their edits. */
  read(): Refusal[] {
    for (const key of Object.keys(this.#state)) {
      const text = key.startsWith(this.#prefix) && !this.#seen.has(key) && this.#state[key];
      if (!text) continue;
      const { op, message, ...detail } = JSON.parse(text) as StoredRefusal;
      if (op.targetKind === this.#kind) this.show({ op, error: new ServiceError(message, detail) });
      this.#seen.add(key);
    }
    for (const [key, { isStored }] of this.#shown) if (isStored && !(key in this.#state)) this.#shown.delete(key);
    return Array.from(this.#shown.values(), ({ refusal }) => refusal).sort((a, b) => (isLater(a.op, b.op) ? 1 : -1));
  }

  /** A refusal of another kind stays in the state, for the lists of that kind. */
  dismiss(refusals: readonly Refusal[]): void {
    for (const { op } of refusals) {
      this.#shown.delete(this.#prefix + op.opId);
      if (op.targetKind === this.#kind) delete this.#state[this.#prefix + op.opId];
    }
  }
}

/** Returns the text of a stored refusal without the value of its edit. */
export function withoutValue(text: string): string {
  const stored = JSON.parse(text) as StoredRefusal;
  return JSON.stringify({ ...stored, op: { ...stored.op, value: null } });
}
