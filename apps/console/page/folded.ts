import type { FoldedDocument, ListedTable, TableList, Watermark } from '@tidemark/wire/responses';
import {
  type Found,
  type List,
  exchange,
  get,
  list,
  path,
  type Query,
  type Read,
  type Refusal,
  type Skipped,
} from './api.ts';
import { topicOf } from './names.ts';
import { type Load, type Loading, paced, useChanging } from './state.ts';

/** `failed` is in the response to a read of one document with `failed=skip`. */
export type Document = FoldedDocument & { readonly failed?: readonly Skipped[] };

export const documentsOf = (stream: string, kind: string, query: Query = {}): List<Document> =>
  list<Document>('fold-worker', path`/v1/streams/${stream}/documents/${kind}`, 'documents', 'id', query);

export const fetchIfExists = (stream: string, kind: string, id: string, query: Query = {}): Promise<Document | null> =>
  get<Document>('fold-worker', path`/v1/streams/${stream}/documents/${kind}/${id}`, query).catch((refusal: Refusal) =>
    // A text that is too long for an id gets a 400, and a failed key a 409.
    [400, 404, 409].includes(refusal.status) ? null : Promise.reject(refusal),
  );

/** The seq of the last event of a record, a state or a failure. */
export const lastSeqOf = ({ versions }: Document): bigint => versions['body']!.seq;

/** Undefined if the stream has no table, or ingest does not tell. */
export async function fetchTableFile(stream: string): Promise<Read<ListedTable> | undefined> {
  const topic = topicOf(stream);
  if (topic === null) return undefined;
  const { tenant, table } = topic;
  const listed = await exchange<TableList>('GET', 'ingest', '/v1/tables?for=read', { tenant }).catch(() => null);
  return listed?.body.tables.find(({ name }) => name === table);
}

const AGE_MS_MAX = 15_000;

/**
 * Changes with the watermark, and after a while anyway: a retried op or a changed table does not move the watermark.
 */
export async function stampOf(stream: string): Promise<string> {
  const mark = await get<Watermark>('fold-worker', path`/v1/streams/${stream}/watermark`);
  const age = Math.floor(performance.now() / AGE_MS_MAX);
  return [age, mark.epoch, mark.folded_through, mark.partitions, ...mark.ahead.map(([, to]) => to)].join();
}

/** Reads documents, and again after more of their stream has been folded. */
export const useDocuments = <Part extends Found<Document>>(
  stream: string,
  load: Load<Part>,
  key: string,
): Loading<Part> =>
  useChanging(
    () => stampOf(stream),
    load,
    key,
    ({ read }) => paced(read),
  );
