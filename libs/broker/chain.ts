import type { ChainLink, PublishOutcome } from './port.ts';

/**
 * Publishes to one queue that are in flight together, of which none may be stored once an earlier one has failed. So
 * the queue takes the longest prefix that fits, and a retry of the rest keeps the order. A message that is too large
 * fails alone, because no retry stores it.
 */
export class PublishChain {
  #length = 0;
  #firstFailure: { readonly place: number; readonly outcome: PublishOutcome } | undefined;

  next(): ChainLink {
    const place = this.#length++;
    const blockedBy = () =>
      this.#firstFailure && this.#firstFailure.place < place ? this.#firstFailure.outcome : undefined;
    const end = (outcome: PublishOutcome): PublishOutcome => {
      if (!PASSABLE.includes(outcome.kind) && blockedBy() === undefined) this.#firstFailure = { place, outcome };
      return outcome;
    };
    return { blockedBy, end };
  }
}

const PASSABLE: readonly PublishOutcome['kind'][] = ['stored', 'duplicate', 'too_large'];

/** The link of a publish that is in no chain. */
export const UNCHAINED: ChainLink = { blockedBy: () => undefined, end: (outcome) => outcome };
