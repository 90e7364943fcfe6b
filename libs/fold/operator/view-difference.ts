import type { Document, DocumentField, Member } from '@tidemark/views';

/** A document that is not the fold of its log. */
export interface ViewDifference {
  /** The name has the form `["kind","id"]`. */
  readonly name: string;
  /**
   * - `lost`: the view has no trace of some registers, and all that it has is right. A rebuild only adds.
   * - `altered`: both sides have the same members from the same ops, with other values. If those ops are right, the
   *   view is not.
   * - `disputed`: a rebuild would replace or remove something, or undo a removal. The view or an op may have changed.
   * - `parked`: a parked op writes the document, so it cannot be compared.
   */
  readonly kind: 'lost' | 'altered' | 'disputed' | 'parked';
  /** The ops that wrote what differs, on either side; ascending. */
  readonly seqs: readonly bigint[];
}

export interface Unmatched {
  readonly field: string;
  readonly member: string;
  readonly shape: DocumentField['shape'];
  readonly seq: bigint;
}

/** The members of a document that the other one lacks, or has with another value or version. */
export function unmatched(document: Document | undefined, other: Document | undefined): Unmatched[] {
  const found: Unmatched[] = [];
  for (const [field, { shape, members }] of document?.fields ?? []) {
    for (const [name, member] of members) {
      const counterpart = other?.fields.get(field)?.members.get(name);
      if (!counterpart || !isSame(member, counterpart))
        found.push({ field, member: name, shape, seq: member.version.seq });
    }
  }
  return found;
}

/** Whether both lists name the same members, from the same ops. */
export function haveSameSources(some: readonly Unmatched[], others: readonly Unmatched[]): boolean {
  const sourceOf = ({ field, member, seq }: Unmatched) => JSON.stringify([field, member, String(seq)]);
  const sources = new Set(some.map(sourceOf));
  return some.length > 0 && some.length === others.length && others.every((entry) => sources.has(sourceOf(entry)));
}

function isSame({ value, version }: Member, other: Member): boolean {
  const { lamport, site, seq } = other.version;
  return value === other.value && version.lamport === lamport && version.site === site && version.seq === seq;
}
