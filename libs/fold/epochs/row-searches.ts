import { type Logger, LruMap } from '@tidemark/kernel';
import type { SeqRange, StoredMark, Views } from '@tidemark/views';

/** Ends a step that needs the result of a search. The step is taken again when the search is over. */
export class SearchPending extends Error {}

interface Search {
  readonly seqs: readonly SeqRange[];
  readonly next: string;
}

/** Enough for the shown epoch and the build of every stream in a worker's backlog. */
const SEARCHES_MAX = 20_000;

/** Searches epochs for rows of lost ops, one page in each turn, so that a large view holds up no other stream. */
export class RowSearches {
  readonly #views: Views;
  readonly #log: Pick<Logger, 'info'>;
  readonly #pending = new LruMap<string, Search>(SEARCHES_MAX);
  /** A result is kept after its use, because the step may be repeated after the search for a second jump. */
  readonly #results = new LruMap<string, boolean>(SEARCHES_MAX);

  constructor(views: Views, log: Pick<Logger, 'info'>) {
    this.#views = views;
    this.#log = log;
  }

  /** Whether the epoch has a row with one of the seqs. Throws SearchPending if the first page does not tell. */
  async hasRows(stream: string, epoch: number, seqs: readonly SeqRange[]): Promise<boolean> {
    const result = this.#results.get(keyOf(stream, epoch, seqs));
    if (result !== undefined) return result;
    const page = await this.#views.searchRows(stream, epoch, seqs, null);
    if (page.kind !== 'more') return page.kind === 'found';
    this.#pending.set(keyOf(stream, epoch), { seqs, next: page.next });
    this.#log.info(
      { stream, epoch },
      'searching the view for ops that a restore lost: the stream continues afterwards',
    );
    throw new SearchPending();
  }

  /** Reads the next page of the epoch's search, if it has one. Returns true if more pages are left. */
  async advance(stream: string, { epoch, watermark }: StoredMark): Promise<boolean> {
    const key = keyOf(stream, epoch);
    const search = this.#pending.get(key);
    // Another worker may have crossed the jump meanwhile.
    if (search === undefined || search.seqs.every(({ to }) => to <= watermark.foldedThrough)) return false;
    const page = await this.#views.searchRows(stream, epoch, search.seqs, search.next);
    if (page.kind === 'more') {
      this.#pending.set(key, { ...search, next: page.next });
      return true;
    }
    this.#pending.delete(key);
    this.#results.set(keyOf(stream, epoch, search.seqs), page.kind === 'found');
    return false;
  }
}

function keyOf(stream: string, epoch: number, seqs: readonly SeqRange[] = []): string {
  return `${epoch} ${seqs.map(({ from, to }) => `${from}-${to}`).join()} ${stream}`;
}
