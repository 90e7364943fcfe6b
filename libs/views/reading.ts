import { compareUtf8 } from '@tidemark/kernel';
import {
  DELETION,
  DOCUMENT_BYTES_MAX,
  type Deletions,
  type Document,
  type DocumentPage,
  type DocumentPart,
  DocumentTooLarge,
  type DocumentField,
  MEMBER_BYTES,
  type Member,
  type MemberName,
  type NamedMember,
  type RegisterVersion,
  type Views,
  type Where,
} from './port.ts';
import { isLater, seen, withDeletion } from './selection.ts';

// How the members that a store reads become documents, parts and pages of a bounded size (FLD-10).

/** A member of a document in a table. */
export interface CellRow extends Omit<NamedMember, 'version'>, RegisterVersion {
  readonly id: string;
}

/**
 * A store leaves larger values out of a page if a deletion hides them. For smaller ones the look-up costs more than it
 * saves.
 */
export const HIDDEN_BYTES_MAX = 16 * 1024;

/**
 * The first part of these rows, which must be in order and without deleted ones. It takes no more of them than it
 * needs.
 */
export function partOfRows(rows: Iterable<CellRow>, bytesMax: number): DocumentPart {
  return firstPart(membersIn(rows), bytesMax);
}

function* membersIn(rows: Iterable<CellRow>): Generator<NamedMember> {
  for (const row of rows) yield toMember(row);
}

/** Cuts a part out of a document, for a store that keeps each document whole. */
export function partOfDocument(document: Document | null, after: MemberName | null, bytesMax: number): DocumentPart {
  const all = [...(document?.fields ?? [])].flatMap(([field, { shape, members }]) =>
    [...members].map(([member, stored]) => ({ field, shape, member, ...stored })),
  );
  const left = all.filter((member) => after === null || compareNames(member, after) > 0);
  return firstPart(left.sort(compareNames), bytesMax);
}

const compareNames = (a: MemberName, b: MemberName): number =>
  compareUtf8(a.field, b.field) || compareUtf8(a.member, b.member);

function firstPart(all: Iterable<NamedMember>, bytesMax: number): DocumentPart {
  const members: NamedMember[] = [];
  let bytes = 0;
  for (const member of all) {
    members.push(member);
    bytes += bytesOf(member);
    if (bytes > bytesMax) return { members, next: { field: member.field, member: member.member } };
  }
  return { members, next: null };
}

/**
 * The document of which this is the first part of at most `bytesMax`. Throws DocumentTooLarge if that is not all of it.
 */
export function wholeDocument(kind: string, id: string, part: DocumentPart, bytesMax: number): Document | null {
  if (part.next !== null) throw new DocumentTooLarge(kind, id, bytesMax);
  const document: GrowingDocument = { kind, id, fields: new Map() };
  for (const member of part.members) addMember(document, member);
  return document.fields.size === 0 ? null : document;
}

/** A document of any size, for tools that have their process to themselves. It is not one snapshot. */
export async function readInParts(views: Views, stream: string, kind: string, id: string): Promise<Document> {
  const document: GrowingDocument = { kind, id, fields: new Map() };
  let after: MemberName | null = null;
  do {
    const part: DocumentPart = await views.documentPart(stream, kind, id, after, DOCUMENT_BYTES_MAX);
    for (const member of part.members) addMember(document, member);
    after = part.next;
  } while (after !== null);
  return document;
}

export interface PageBounds {
  readonly kind: string;
  readonly limit: number;
  readonly bytesMax: number;
  readonly where: Where;
  /** Default DOCUMENT_BYTES_MAX. */
  readonly documentBytesMax?: number;
}

/** A page ends after so many documents that are not in it. */
export const UNSEEN_MAX = 5000;

/** Collects documents in the order of their ids. */
export class PageReader {
  readonly #bounds: Required<PageBounds>;
  readonly #documents: Document[] = [];
  #last: string | null = null;
  #deletions: Deletions = {};
  #skipped: Pick<DocumentPage, 'mistyped'> = {};
  #unseen = 0;
  /** The size of the values in the page. */
  #bytes = 0;
  /** The size of all rows that were taken, as a document counts them. */
  #takenBytes = 0;
  #open: GrowingDocument | null = null;
  #openBytes = 0;
  /** The id of the document before which the page ends because it is too large. */
  #tooLarge: string | null = null;

  constructor(bounds: PageBounds) {
    this.#bounds = { documentBytesMax: DOCUMENT_BYTES_MAX, ...bounds };
  }

  /** Takes a row; rows must be sorted by id and field. False if the page has ended, and the row is not in it. */
  take(row: CellRow): boolean {
    if (this.#open?.id !== row.id) {
      this.#close();
      if (this.isFull) return false;
      this.#open = { kind: this.#bounds.kind, id: row.id, fields: new Map() };
    }
    const member = toMember(row);
    const deletion = this.#open!.fields.get(DELETION.field)?.members.get(DELETION.member);
    if (deletion !== undefined && !isLater(member.version, deletion.version)) return true;
    addMember(this.#open!, member);
    if (row.field !== DELETION.field || row.member !== DELETION.member) this.#openBytes += bytesOf(member);
    if (this.#openBytes <= this.#bounds.documentBytesMax) return true;
    this.#tooLarge = row.id;
    this.#open = null;
    return false;
  }

  /** Takes a whole document, unless the page is full. */
  add(document: Document): void {
    const shown = seen(document, this.#bounds.where, (mistyped) => (this.#skipped = { mistyped }));
    this.#last = document.id;
    this.#deletions = withDeletion(this.#deletions, document.fields);
    if (shown === null) return void this.#unseen++;
    this.#documents.push(shown);
    this.#bytes += valueBytes(shown);
  }

  /** How many documents it still has room for. */
  get room(): number {
    return this.#bounds.limit - this.#documents.length;
  }

  get isFull(): boolean {
    const isLarge = this.#documents.length > 0 && this.#bytes >= this.#bounds.bytesMax;
    return this.room <= 0 || isLarge || this.#unseen >= UNSEEN_MAX || this.#takenBytes >= DOCUMENT_BYTES_MAX;
  }

  /** `isLast`: everything was taken. Throws DocumentTooLarge if that is why nothing was. */
  page(isLast: boolean): DocumentPage {
    this.#close();
    if (this.#tooLarge !== null && this.#last === null)
      throw new DocumentTooLarge(this.#bounds.kind, this.#tooLarge, this.#bounds.documentBytesMax);
    return { documents: this.#documents, next: isLast ? null : this.#last, ...this.#deletions, ...this.#skipped };
  }

  #close(): void {
    if (this.#open !== null) this.add(this.#open);
    this.#open = null;
    this.#takenBytes += this.#openBytes;
    this.#openBytes = 0;
  }
}

function valueBytes({ fields }: Document): number {
  let bytes = 0;
  for (const { members } of fields.values())
    for (const { value } of members.values()) bytes += Buffer.byteLength(value);
  return bytes;
}

const bytesOf = ({ field, member, value }: NamedMember): number =>
  Buffer.byteLength(field) + Buffer.byteLength(member) + Buffer.byteLength(value) + MEMBER_BYTES;

function toMember({ field, member, shape, value, rank, lamport, site, seq }: CellRow): NamedMember {
  return { field, member, shape, value, version: { rank, lamport, site, seq } };
}

interface GrowingField extends DocumentField {
  readonly members: Map<string, Member>;
}

interface GrowingDocument extends Document {
  readonly fields: Map<string, GrowingField>;
}

function addMember({ fields }: GrowingDocument, { field, member, shape, value, version }: NamedMember): void {
  let known = fields.get(field);
  if (!known) {
    known = { shape, members: new Map() };
    fields.set(field, known);
  }
  known.members.set(member, { value, version });
}
