import type { JsonValue } from '@tidemark/wire';
import { Members } from './answer-json.ts';

export interface FoldedDocument {
  readonly kind: 'document';
  readonly id: string;
  /** Values exactly as they were written, with all digits. */
  readonly fields: ReadonlyMap<string, JsonValue>;
  /** The highest lamport of the writes that it shows. A later write needs a higher one. */
  readonly lamport: bigint;
  /** The document includes at least every op up to this seq. */
  readonly foldedThrough: bigint;
}

export function documentIn(members: Members, foldedThrough: bigint): FoldedDocument {
  const fields = new Map(members.object('fields').entries());
  let lamport = 0n;
  for (const [, version] of members.object('versions').entries()) {
    const written = new Members(version).int64('lamport');
    if (written > lamport) lamport = written;
  }
  return { kind: 'document', id: members.text('id'), fields, lamport, foldedThrough };
}
