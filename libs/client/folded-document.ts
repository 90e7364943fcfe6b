import type { JsonValue } from '@tidemark/wire';
import { Members } from './response-json.ts';
import type { HttpResponse } from './service.ts';

export interface FoldedDocument {
  readonly kind: 'document';
  readonly id: string;
  /** Set for a record in a partition of the table that was read. Push its deletion to this stream. */
  readonly partition?: string;
  /** Values exactly as they were written, with all digits. */
  readonly fields: ReadonlyMap<string, JsonValue>;
  /** The highest lamport of the writes that it shows. A later write needs a higher one. */
  readonly lamport: bigint;
  /** The document includes at least every op up to this seq. */
  readonly foldedThrough: bigint;
  /** Why the result may be wrong or incomplete, such as an outdated or misspelt total. */
  readonly warning?: string;
}

export function documentIn(members: Members, foldedThrough: bigint, stream?: string): FoldedDocument {
  const fields = new Map(members.object('fields').entries());
  let lamport = 0n;
  for (const [, version] of members.object('versions').entries()) {
    const written = new Members(version).int64('lamport');
    if (written > lamport) lamport = written;
  }
  const holder = members.has('stream') ? members.text('stream') : stream;
  const partition = stream !== undefined && holder?.startsWith(`${stream}~`) ? { partition: holder } : {};
  return { kind: 'document', id: members.text('id'), ...partition, fields, lamport, foldedThrough };
}

export function warningIn({ headers }: HttpResponse): { readonly warning?: string } {
  const warning = headers.get('tidemark-warning');
  return warning === null ? {} : { warning };
}
