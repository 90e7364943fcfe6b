import { setTimeout as sleep } from 'node:timers/promises';

export const STREAM = '0.events';

/** Returns a module whose one state shows the rule, and any event that is lost, repeated or folded by another rule. */
export const moduleText = (rule: number): string => `export default {
  projections: [{
    kind: 'digest', table: 'events', key: () => 'all',
    fold(state, { id, seq }) {
      let hash = state?.hash ?? 0;
      for (let at = 0; at < id.length; at++) hash = (hash * ${rule} + id.charCodeAt(at)) % 1000003;
      return { rule: ${rule}, last: Number(seq), hash };
    },
  }],
};`;

interface State {
  readonly rule: number;
  readonly last: number;
  readonly hash: number;
}

interface StateRead {
  readonly state: State;
  readonly foldedThrough: number;
}

const PAUSE_MS = 50;

/** Reads the state again and again, and later compares each read with the log. */
export class StateReader {
  readonly #reads: StateRead[] = [];

  /** The rules of the reads so far, without direct repeats. */
  get rules(): number[] {
    return this.#reads.map(({ state }) => state.rule).filter((rule, at, all) => rule !== all[at - 1]);
  }

  get count(): number {
    return this.#reads.length;
  }

  /** `send` records the requests that fail. Every second read waits for the newest event. */
  async run(url: string, send: typeof fetch, signal: AbortSignal): Promise<void> {
    for (let nth = 0; !signal.aborted; nth++) {
      const query = nth % 2 === 0 ? '' : '?min_seq=head&wait=20';
      const body = await send(`${url}/v1/streams/${STREAM}/documents/digest/all${query}`)
        .then((response) => response.json() as Promise<{ fields?: { body: State }; folded_through: number }>)
        .catch(() => null);
      if (body?.fields) this.#reads.push({ state: body.fields.body, foldedThrough: body.folded_through });
      await sleep(PAUSE_MS);
    }
  }

  /** `ids` are those of the log's events, from seq 1 on. */
  findViolations(ids: readonly string[]): string[] {
    const hashes = new Map(this.rules.map((rule) => [rule, computeHashes(ids, BigInt(rule))]));
    return this.#reads
      .filter(({ state, foldedThrough }) => {
        return state.last < foldedThrough || hashes.get(state.rule)![state.last - 1] !== BigInt(state.hash);
      })
      .map((read) => `${STREAM}: the log does not give the state of this read: ${JSON.stringify(read)}`);
  }
}

/** Returns the hash after each event. */
function computeHashes(ids: readonly string[], rule: bigint): bigint[] {
  let hash = 0n;
  return ids.map((id) => {
    hash = id.split('').reduce((sum, unit) => (sum * rule + BigInt(unit.charCodeAt(0))) % 1_000_003n, hash);
    return hash;
  });
}
