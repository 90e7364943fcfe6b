import { setImmediate } from 'node:timers/promises';
import { ManualTime, SeededRandom } from '@tidemark/kernel/testing';
import { type LiveList, liveList, type LiveListOptions } from '../plain/index.ts';

interface WireOp {
  readonly op_id: string;
  readonly lamport: number;
  readonly target_kind: string;
  readonly target_id: string;
  readonly field: string;
  readonly op_type: string;
  readonly value: string | null;
}

export const noNetwork: typeof fetch = () => Promise.reject(new TypeError('no network'));

/** A storage with a quota, and a relay and a fold-worker for one stream in memory. The field `refused` gets a 413. */
export class ListWorld {
  readonly time = new ManualTime();
  readonly random: SeededRandom;
  readonly log: WireOp[] = [];
  /** The fold-worker stops at this seq. */
  foldedMax = Infinity;
  quota = Infinity;
  readonly stored: Record<string, string> = {};
  readonly state = new Proxy(this.stored, {
    set: (stored, key: string, text: string) => {
      const growth = text.length - (stored[key]?.length ?? -key.length);
      if (growth > 0 && this.size + growth > this.quota) throw new DOMException('full', 'QuotaExceededError');
      return Reflect.set(stored, key, text);
    },
  });
  readonly #lists: LiveList[] = [];

  constructor(seed = 1) {
    this.random = new SeededRandom(seed);
  }

  get size(): number {
    return Object.entries(this.stored).reduce((sum, [key, text]) => sum + key.length + text.length, 0);
  }

  open(options: Partial<LiveListOptions> = {}): LiveList {
    const { time, random, state, fetch } = this;
    const place = { relayUrl: 'http://relay.test', foldUrl: 'http://fold.test', stream: 'todo', kind: 'item' };
    const list = liveList({ ...place, state, fetch, random, clock: time, sleeper: time, ...options });
    this.#lists.push(list);
    return list;
  }

  async pass(ms: number): Promise<void> {
    for (let passedMs = 0; passedMs < ms; passedMs += 50) {
      await setImmediate();
      this.time.advance(50);
    }
    await setImmediate();
  }

  readonly fetch: typeof fetch = async (input, init) => {
    if (init?.method === 'POST') return this.#append(JSON.parse(String(init.body)).ops);
    const { pathname, searchParams } = new URL(String(input));
    const since = searchParams.get('since');
    const endMs = this.time.now() + 1000 * Number(searchParams.get('wait'));
    const folded = (): WireOp[] => this.log.slice(0, this.foldedMax);
    while (since === String(folded().length) && this.time.now() < endMs && !init?.signal?.aborted)
      await this.time.sleep(50);
    init?.signal?.throwIfAborted();
    const reset = since === null || Number(since) > this.log.length;
    return Response.json(pageOf(folded(), pathname.split('/').at(-1), reset));
  };

  [Symbol.dispose](): void {
    for (const list of this.#lists) list.close();
  }

  #append(ops: readonly WireOp[]): Response {
    if (ops.some(({ field }) => field === 'refused')) return new Response('too large', { status: 413 });
    const seqs = ops.map((op) => this.log.findIndex(({ op_id }) => op_id === op.op_id) + 1 || this.log.push(op));
    return Response.json({ appended: ops.length }, { headers: { 'tidemark-seq': String(Math.max(0, ...seqs)) } });
  }
}

function pageOf(log: readonly WireOp[], kind: string | undefined, reset: boolean): object {
  const ops = log.filter(({ target_kind }) => target_kind === kind).sort((a, b) => a.lamport - b.lamport);
  const byId = new Map<string, { id: string; fields: object; versions: object }>();
  for (const { op_type, target_id: id, field, value, lamport } of ops) {
    const fields = { ...byId.get(id)?.fields, [field]: JSON.parse(value ?? 'null') };
    if (op_type === 'delete') byId.delete(id);
    else byId.set(id, { id, fields, versions: { [field]: { lamport } } });
  }
  const removed = ops.map(({ target_id }) => target_id).filter((id) => !byId.has(id));
  const documents = [...byId.values()];
  return { reset, documents, removed, complete: true, folded_through: log.length, next: String(log.length) };
}
