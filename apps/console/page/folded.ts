import type { FoldedDocument, Watermark } from '@tidemark/wire/responses';
import { type Found, type List, get, list, path, type Query } from './api.ts';
import { type Loading, paced, useChanging } from './state.ts';

export type Document = FoldedDocument;

export const documentsOf = (stream: string, kind: string, query: Query = {}): List<Document> =>
  list<Document>('fold-worker', path`/v1/streams/${stream}/documents/${kind}`, 'documents', 'id', query);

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
  load: () => Promise<Part>,
  key: string,
): Loading<Part> =>
  useChanging(
    () => stampOf(stream),
    load,
    key,
    ({ read }) => paced(read),
  );
