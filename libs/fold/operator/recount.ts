import type { SeenOp } from '@tidemark/op-store';
import { type Document, FIRST_EPOCH, type Member, type Views } from '@tidemark/views';
import type { EpochTotals } from '../totals/epoch-totals.ts';
import { Groups } from '../totals/group-cache.ts';
import { Tally } from '../totals/tally.ts';
import { BODY } from '../totals/total.ts';

/**
 * Counts a stream's totals again, in scratch views. A busy row is always ahead of the watermark, so it is compared with
 * the count up to its own last op.
 */
export class Recount {
  readonly #scratch: Views;
  readonly #stream: string;
  readonly #totals: EpochTotals;
  /** The stored rows that wait for their comparison, by the seq of their last op. */
  readonly #waiting = new Map<bigint, Document[]>();

  constructor(scratch: Views, stream: string, totals: EpochTotals) {
    this.#scratch = scratch;
    this.#stream = stream;
    this.#totals = totals;
  }

  compareLater(row: Document): void {
    const seq = bodyOf(row)?.version.seq;
    if (seq !== undefined) this.#waiting.set(seq, [...(this.#waiting.get(seq) ?? []), row]);
  }

  /** Counts the next ops. Returns the waiting rows that end at one of them, and differ from the count. */
  async add(ops: readonly SeenOp[]): Promise<Document[]> {
    const [views, stream] = [this.#scratch, this.#stream];
    const tally = new Tally({ views, stream, epoch: FIRST_EPOCH, totals: this.#totals, groups: new Groups() });
    const wrong: Document[] = [];
    let counted = 0;
    for (const [nth, { seq }] of ops.entries()) {
      const rows = this.#waiting.get(seq) ?? [];
      if (rows.length === 0 && nth < ops.length - 1) continue;
      await tally.add(ops.slice(counted, nth + 1));
      await tally.write();
      counted = nth + 1;
      for (const row of rows) {
        const expected = await views.registers(stream, FIRST_EPOCH, row.kind, BODY, [row.id]);
        if (expected.get(row.id)?.value !== bodyOf(row)?.value) wrong.push(row);
      }
    }
    return wrong;
  }
}

const bodyOf = (row: Document): Member | undefined => row.fields.get(BODY)?.members.get('');
