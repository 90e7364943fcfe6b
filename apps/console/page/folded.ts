import { type Found, type List, get, list, path } from './api.ts';
import { type Loading, paced, useChanging } from './state.ts';

export interface Document {
  readonly id: string;
  readonly fields: object;
  readonly versions: Record<string, { lamport: bigint; site: bigint; seq: bigint }>;
}

export const documentsOf = (stream: string, kind: string, where: string | null = null): List<Document> =>
  list<Document>('fold-worker', path`/v1/streams/${stream}/documents/${kind}`, 'documents', 'id', { where });

/** Changes when the documents of the stream do, except for the retry of a parked op. */
export async function stampOf(stream: string): Promise<string> {
  type Mark = { epoch: bigint; folded_through: bigint; ahead: { to: bigint }[] };
  const mark = await get<Mark>('fold-worker', path`/v1/streams/${stream}/watermark`);
  return [mark.epoch, mark.folded_through, ...mark.ahead.map(({ to }) => to)].join();
}

/** Reads documents, and again after more of their stream has been folded. */
export const useDocuments = (
  stream: string,
  load: () => Promise<Found<Document>>,
  key: string,
): Loading<Found<Document>> =>
  useChanging(
    () => stampOf(stream),
    load,
    key,
    ({ read }) => paced(read),
  );
