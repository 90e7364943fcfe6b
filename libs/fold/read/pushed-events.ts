import { LruMap } from '@tidemark/kernel';
import type { OpStore } from '@tidemark/op-store';
import type { StoredMark } from '@tidemark/views';
import { isEventOf, parseStreamName } from '@tidemark/wire';
import { epochRulesOf } from '../totals/epoch-totals.ts';

const TABLES_MAX = 10_000;
const PAGE_OPS = 1000;

/**
 * Finds events that clients have pushed to the old stream of a split table. They are folded there without their key's
 * state, so one that only changes or deletes a state leaves no trace in the views (PAR-10).
 */
export class PushedEvents {
  readonly #opStore: Pick<OpStore, 'readAhead'>;
  /** The seq through which each epoch of an old stream is known to have none. */
  readonly #searched = new LruMap<string, bigint>(TABLES_MAX);

  constructor(opStore: Pick<OpStore, 'readAhead'>) {
    this.#opStore = opStore;
  }

  /** Whether the epoch has folded an event after the seq of the split, and has not voided it. */
  async hasAny(stream: string, splitAt: bigint, { epoch, revisions, watermark }: StoredMark): Promise<boolean> {
    const name = `${epoch} ${stream}`;
    const { table } = parseStreamName(stream)!;
    for (let after = this.#searched.get(name) ?? splitAt; after < watermark.foldedThrough;) {
      const page = await this.#opStore.readAhead(stream, after, PAGE_OPS);
      const folded = page.filter(({ seq }) => seq <= watermark.foldedThrough);
      if (folded.some(({ op }) => op && isEventOf(table, op) && !epochRulesOf(revisions)?.isVoided(op))) return true;
      after = folded.at(-1)?.seq ?? watermark.foldedThrough;
      this.#searched.set(name, after);
    }
    return false;
  }
}
