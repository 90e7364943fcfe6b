import { Fault } from '@tidemark/kernel';
import { type FailedKey, type FailureOptions, failuresIn } from './failed-keys.ts';
import { Members } from './response-json.ts';
import { documentIn, type FoldedDocument, warningIn } from './folded-document.ts';
import { POLL_MS, unlessAborted, WAIT_SECS } from './pull.ts';
import { type CallOptions, queryOf, segment, type Service } from './service.ts';

export interface ChangesOptions extends CallOptions, FailureOptions {
  /** `next` of the last page whose effects you kept. Default: from the start, with all documents. */
  readonly since?: string | null;
  /** Selects only the documents whose ids begin with this prefix. */
  readonly prefix?: string;
  /** Maximum number of documents in a page; the fold-worker's default is 500. */
  readonly limit?: number;
  /** How long the fold-worker waits for a change, in whole seconds up to 55; default 25. */
  readonly waitSecs?: number;
}

export interface Deletions<Lamport = bigint> {
  /**
   * The highest lamport of the deletions that the page passed. A write needs a higher one to create such a document
   * again.
   */
  readonly deletedLamport?: Lamport;
}

export const deletionsIn = (members: Members): Deletions =>
  members.has('deleted_lamport') ? { deletedLamport: members.int64('deleted_lamport') } : {};

export interface ChangesPage<Document = FoldedDocument> extends Deletions {
  /** A new snapshot begins: when it is `complete`, drop what it did not name. */
  readonly reset: boolean;
  /** The documents in their newest state. */
  readonly documents: readonly Document[];
  /** Ids that have no document now. */
  readonly removed: readonly string[];
  /** You have everything through `foldedThrough`. False only within a snapshot. */
  readonly complete: boolean;
  readonly foldedThrough: bigint;
  /** `since` for the next page, to be stored once the effects of this page are. */
  readonly next: string;
  /** Why the result may be wrong or incomplete, such as an outdated or misspelt total. Only the first page has it. */
  readonly warning?: string;
}

/** Yields all documents of a kind, page by page, and then every change of them until the signal aborts. */
export async function* changesOf(
  service: Service,
  stream: string,
  kind: string,
  options: ChangesOptions,
  /** With a list, the first request does not wait for a change, and later ones wait only if the list may. */
  list?: { mayWait(): boolean; onUnchanged(): void },
): AsyncGenerator<ChangesPage, void, undefined> {
  const { prefix, limit, waitSecs = WAIT_SECS, onFailed, signal } = options;
  const { clock, sleeper } = service.world;
  const nextWait = (): number => (list?.mayWait() === false ? 0 : waitSecs);
  let wait = list ? 0 : waitSecs;
  for (let { since } = options; ; wait = nextWait()) {
    const query = queryOf({ wait, prefix, limit, since, failed: onFailed && 'skip' });
    const path = `/v1/streams/${segment(stream)}/changes/${segment(kind)}?${query}`;
    const requestedAtMs = clock.monotonic();
    const request = { method: 'GET', path, signal, waitMs: wait * 1000 } as const;
    let failures: readonly FailedKey[] = [];
    const reading = service.call(request, (response) => {
      const members = Members.of(response.body);
      failures = failuresIn(members);
      return { ...pageIn(members), ...warningIn(response) };
    });
    const page: ChangesPage | null = await unlessAborted(reading, signal);
    if (page === null) return;
    if (page.next === since) {
      list?.onUnchanged();
      const leftMs = POLL_MS - (clock.monotonic() - requestedAtMs);
      if (leftMs > 0 && wait === nextWait()) await sleeper.sleep(leftMs, signal);
      continue;
    }
    for (const failure of failures) onFailed?.(failure);
    yield page;
    since = page.next;
  }
}

function pageIn(members: Members): ChangesPage {
  const foldedThrough = members.int64('folded_through');
  const removed = members.value('removed');
  if (!Array.isArray(removed)) throw new Fault('invalid', 'removed: expected an array');
  return {
    reset: members.truth('reset'),
    documents: members.list('documents').map((document) => documentIn(document, foldedThrough)),
    removed: removed.map(String),
    complete: members.truth('complete'),
    foldedThrough,
    next: members.text('next'),
    ...deletionsIn(members),
  };
}
