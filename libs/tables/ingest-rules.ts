import type { RecordField } from '@tidemark/wire';

const TENANT_ID = /^[A-Za-z0-9_-]+$/;

export const isTenantId = (text: string): boolean => TENANT_ID.test(text);

/** A value that a check of a grant compares with. */
type Scalar = string | number | boolean;

/**
 * Refuses the empty text, and integers that may have lost digits: a check that compares with them could admit other
 * senders.
 */
export function isScalar(value: unknown): value is Scalar {
  if (typeof value === 'string') return value !== '' && value.isWellFormed();
  if (typeof value === 'number')
    return Number.isFinite(value) && (!Number.isInteger(value) || Number.isSafeInteger(value));
  return typeof value === 'boolean';
}

/** Where a check gets its value: from the settings, or from a claim of the sender. */
export type CheckSource<Literal> =
  | { readonly kind: 'literal'; readonly value: Literal }
  | { readonly kind: 'claim'; readonly name: string };

/**
 * What a record must have in a column. `eq`: this value, which is added if the column is absent. `in`: one of these
 * values.
 */
export type CheckClause =
  | { readonly column: string; readonly kind: 'eq'; readonly from: CheckSource<Scalar> }
  | { readonly column: string; readonly kind: 'in'; readonly from: CheckSource<readonly Scalar[]> };

/** What senders with a role may insert. */
export interface InsertGrant {
  readonly role: string;
  /** The members that a record may have, or null if it may have any. */
  readonly columns: ReadonlySet<string> | null;
  readonly checks: readonly CheckClause[];
}

/**
 * Whether a table keeps every record that gets a 200 and is not stored (ING-15), or why not. `no_totals`: it keeps
 * only those under a used id. `name_taken`: the tenant has a table with the name of its rejects. A sender's route keeps
 * the records that it refuses in every state.
 */
export type RejectsState = 'kept' | 'no_totals' | 'off' | 'name_taken';

/** The unit of a number that counts from 1970 UTC. */
export type EpochUnit = 's' | 'ms' | 'us' | 'ns';

export const EPOCH_UNITS: readonly EpochUnit[] = ['s', 'ms', 'us', 'ns'];

/** A field whose time is rewritten in one form. */
export interface TimestampField extends RecordField {
  /** If null, numbers are not changed. */
  readonly epoch: EpochUnit | null;
}

/** Members of a table's file as JSON texts, with all digits of their numbers. */
export type WrittenMembers = Readonly<
  Record<'schema' | 'indexed' | 'revision' | 'totals', string> & { documents?: string; void_entries?: string }
>;

/** What stands for the members that a file leaves out. */
export const NOTHING_WRITTEN: WrittenMembers = { schema: 'null', indexed: '[]', revision: '0', totals: '{}' };
