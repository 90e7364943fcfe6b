import type { RegisterChange, Views } from '@tidemark/views';

/**
 * What an epoch knows of its records in the log. Views that are kept through a restore can have judged an event whose
 * record the restored log lacks, and nothing else would show that (PRJ-5). Each member is a seq.
 */
export interface RecordTrace {
  /** The newest record in the emitted table. */
  readonly newest?: bigint;
  /** The newest one that came from other code or voids. No build can compute it again. */
  readonly foreign?: bigint;
  /** The base of the last timeline whose loss was dealt with. */
  readonly timeline?: bigint;
  /** The end of the emitted table's last erasure before that newest record. */
  readonly erasure?: bigint;
  /** The first event that may be judged again. Earlier ones had other code or voids. */
  readonly since?: bigint;
  /** The cause of the first record after that erasure. Earlier records were erased, and must not return. */
  readonly afterErasure?: bigint;
  /** A restore has lost the records from this event on, so a build with the same code and voids judges it again. */
  readonly lostFrom?: bigint;
}

const FIELD = 'records';
const MEMBERS = ['newest', 'foreign', 'timeline', 'erasure', 'since', 'afterErasure', 'lostFrom'] as const;

/** The traces of one projection in the epochs of one stream. Each member is a row beside the starts. */
export class RecordTraces {
  readonly #views: Views;
  readonly #stream: string;
  readonly #startsKind: string;

  constructor(views: Views, stream: string, startsKind: string) {
    this.#views = views;
    this.#stream = stream;
    this.#startsKind = startsKind;
  }

  async read(epoch: number): Promise<RecordTrace> {
    const rows = await this.#views.registers(this.#stream, epoch, this.#startsKind, FIELD, MEMBERS);
    return Object.fromEntries([...rows].map(([member, { value }]) => [member, BigInt(value)]));
  }

  /** Of two values, that with the higher `order` stays. */
  async write(epoch: number, member: keyof RecordTrace, seq: bigint, order = seq): Promise<void> {
    await this.#views.apply(this.#stream, epoch, [seqChange(this.#startsKind, member, FIELD, seq, order)]);
  }
}

/** Sets a register to a seq, unless it has one with a higher `order`. */
export function seqChange(kind: string, id: string, field: string, seq: bigint, order = seq): RegisterChange {
  const cell = { kind, id, field, shape: 'register', member: '' } as const;
  // The row has nothing of an op. With a seq it could look like the trace of one that a restore has lost.
  const version = { rank: 0n, lamport: order, site: 0n, seq: 0n };
  return { ...cell, effect: 'register', value: String(seq), rule: 'higher', version };
}
