import { hash } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { counted } from '@tidemark/kernel/counted';
import { type Condition, parseWhere, parseFieldPath, recordMeets, spellingOf } from '@tidemark/views';
import { JsonObject, readJson, readTime, writeJson } from '@tidemark/wire';
import { segment, streamRoute } from '../kit/api.ts';
import { type Call, wholeOption } from '../kit/command.ts';
import { complain, EXIT, flush, messageOf, Problem, say, sayJson, usage } from '../kit/terminal.ts';
import { DocumentWarnings, kindsOf, sayWhatExists } from './notes.ts';
import {
  type ListedDocument,
  listRoute,
  type ListedPage,
  pageOf,
  pageOfOne,
  recordOf,
  type DocumentSource,
  totalOf,
} from './pages.ts';
import { printerOf } from './printer.ts';
import { pointerTo } from './rows.ts';

const WAIT_SECS = 25;
const PAUSE_MS = 1000;
const NO_PAGE = {
  documents: [],
  removed: [],
  next: null,
  foldedThrough: 0n,
  isSplit: true,
  warning: null,
  failures: [],
};

/**
 * Prints the documents, and then each one that changes, until `--limit` or a signal ends it. With `id`, only that
 * document.
 */
export async function follow(
  call: Call,
  source: DocumentSource,
  id: string | undefined,
  wait: URLSearchParams,
): Promise<void> {
  const { api, stream, kind } = source;
  const meets = filterOf(source, call.values.where);
  const { prefix = '' } = call.values;
  const isNamed = (other: string): boolean => (id === undefined ? other.startsWith(prefix) : other === id);
  const shown = new Shown((document) => isNamed(document.id) && meets(document));
  const [print, warnings] = [printerOf(call, source), new DocumentWarnings(source)];
  // Waits for --min-seq, reports a wrong address at once, and tells why a filter finds nothing. The fold-worker needs
  // several groups to warn of a field that a total never finds.
  const query = new URLSearchParams([...wait, ['limit', '100']]);
  if (prefix !== '') query.set('prefix', prefix);
  if (call.values.where !== undefined) query.set('where', call.values.where);
  warnings.warn(pageOf(api, await api.send('GET', `${listRoute(source)}?${query}`)).warning);
  let [left, isLive] = [Number(wholeOption(call, 'limit', 1n) ?? Infinity), false];
  for await (const page of changesOf(source, id, prefix)) {
    const { changed, removed } = shown.take(page);
    print(changed.slice(0, left));
    for (const gone of removed) {
      if (call.json) sayJson({ stream, kind, id: gone, removed: true });
      else say(`${gone}  (removed)`);
    }
    warnings.warn(page.warning);
    warnings.note(changed);
    warnings.sayUnreadable(changed);
    left -= changed.length;
    if (!(await flush()) || left <= 0) return;
    if (isLive || !page.isComplete) continue;
    isLive = true;
    if (shown.count === 0) await sayWhatExists(source, await kindsOf(api, stream), { streams: !call.json });
    await warnings.sayIncomplete(page.foldedThrough, shown.count === 0);
    if (!call.json) complain(`${counted(shown.count, 'document')}; waiting for changes, Ctrl-C ends`);
  }
}

/** The route of changes has no filter, so the rules of a list are applied here. */
function filterOf(source: DocumentSource, text: string | undefined): (document: ListedDocument) => boolean {
  try {
    const where = text === undefined ? [] : parseWhere(text);
    // A field is named as it is, never by a pointer.
    const ofFields = where.map((condition) => ({ ...condition, field: pointerTo(condition.field) }));
    return (document) => {
      const record = recordOf(document);
      if (record === undefined) return recordMeets(document.fields, ofFields);
      const group = totalOf(source, document);
      return recordMeets(record, group === null ? where : where.map((condition) => inGroup(condition, group)));
    };
  } catch (error) {
    throw usage(`--${messageOf(error)}`);
  }
}

/** Resolves names such as `/data/customer` and `sum.price`, as the fold-worker does for the list of a total. */
function inGroup(condition: Condition, group: JsonObject['members']): Condition {
  const { field, test, value } = condition;
  if ((test === 'from' || test === 'to') && readTime(readJson(value))?.offsetMs === null)
    throw usage(`--follow does not know the zone of a total: give "${test}" an offset, as in 2026-03-17T00:00+01:00`);
  const [member = field] = parseFieldPath(field).path;
  if (group.has(member)) return condition;
  if (group.has(field)) return { ...condition, field: spellingOf([field]) };
  const [result, ...rest] = field.split('.');
  return group.get(result!) instanceof JsonObject
    ? { ...condition, field: spellingOf([result!, rest.join('.')]) }
    : condition;
}

/**
 * Yields the pages that have changes. If the fold-worker becomes unreachable, it waits and then resumes where it was.
 */
async function* changesOf(source: DocumentSource, id: string | undefined, prefix: string): AsyncGenerator<ListedPage> {
  const { api, stream, kind } = source;
  const query = new URLSearchParams({ wait: String(WAIT_SECS), limit: '1000', prefix: id ?? prefix });
  const request = { timeoutMs: (WAIT_SECS + 30) * 1000 };
  let poll: (() => Promise<ListedPage>) | undefined;
  const nextChanges = async (): Promise<ListedPage> => {
    const response = await api.send('GET', `${streamRoute(stream)}/changes/${segment(kind)}?${query}`, request);
    // The table has partitions. Any other conflict is reported by the list too.
    return response.status === 409 ? (poll = pollerOf(source, id, prefix))() : pageOf(api, response);
  };
  for (let isAway = false; ;) {
    const page = await (poll ?? nextChanges)().catch((error: unknown) => {
      if (!(error instanceof Problem) || error.exitCode !== EXIT.unavailable) throw error;
      if (!isAway) complain(`${error.message}; retrying until it responds`);
      return null;
    });
    isAway = page === null;
    if (poll && page) yield page;
    else if (page?.next == null || page.next === query.get('since')) await sleep(PAUSE_MS);
    else {
      query.set('since', page.next);
      yield page;
    }
  }
}

/** Each call of the result reads the next page of repeated snapshots. Longer snapshots get longer pauses. */
function pollerOf(source: DocumentSource, id: string | undefined, prefix: string): () => Promise<ListedPage> {
  const { api } = source;
  let [after, pages] = [null as string | null, 0];
  return async () => {
    const isReset = after === null;
    if (isReset) pages = await sleep(PAUSE_MS * pages, 0);
    const query = new URLSearchParams({
      limit: '1000',
      ...(prefix !== '' && { prefix }),
      ...(after !== null && { after }),
    });
    const response = await api.send('GET', listRoute(source) + (id ? `/${segment(id)}` : `?${query}`));
    const page = !id ? pageOf(api, response) : response.status === 404 ? NO_PAGE : pageOfOne(api, response);
    [after, pages] = [page.next, pages + 1];
    return { ...page, isReset, isComplete: after === null };
  };
}

/**
 * What was printed, so that a new snapshot only prints what differs, and a document that is gone or no longer wanted is
 * named.
 */
class Shown {
  readonly #isWanted: (document: ListedDocument) => boolean;
  /** The digest of each printed document, by id. */
  readonly #digests = new Map<string, string>();
  /** The ids that the snapshot in progress has not named yet. */
  #unconfirmed = new Set<string>();

  constructor(isWanted: (document: ListedDocument) => boolean) {
    this.#isWanted = isWanted;
  }

  get count(): number {
    return this.#digests.size;
  }

  take(page: ListedPage): { readonly changed: ListedDocument[]; readonly removed: string[] } {
    if (page.isReset) this.#unconfirmed = new Set(this.#digests.keys());
    const [changed, gone] = [[] as ListedDocument[], new Set(page.removed)];
    for (const document of page.documents) {
      this.#unconfirmed.delete(document.id);
      if (!this.#isWanted(document)) gone.add(document.id);
      else if (this.#remember(document)) changed.push(document);
    }
    if (page.isComplete) {
      for (const id of this.#unconfirmed) gone.add(id);
      this.#unconfirmed.clear();
    }
    return { changed, removed: [...gone].filter((id) => this.#digests.delete(id)) };
  }

  /** Remembers the document, and returns true if it differs from what was printed. */
  #remember({ id, fields }: ListedDocument): boolean {
    const digest = hash('sha1', writeJson(fields), 'base64');
    if (this.#digests.get(id) === digest) return false;
    // The id is copied, because a slice of its page's text would keep the whole page in memory.
    this.#digests.set(Buffer.from(id).toString(), digest);
    return true;
  }
}
