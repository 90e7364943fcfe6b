// The types of a reducer in code, as the package exports them. They repeat those of libs/views, so that the package
// needs none of a store's types.
import type { Op } from '@tidemark/wire';

/** Turns the ops of one domain into changes. It must give the same result for the same op, whatever came before. */
export interface UserReducer {
  readonly domain: string;
  /** Where retention has deleted ops, it must be raised whenever the result for some op changes. */
  readonly revision: number;
  /** Kinds of documents that other domains must not write. A name that ends in `*` matches a prefix. */
  readonly kinds?: readonly string[];
  reduce(sequenced: { readonly seq: bigint; readonly op: Op }): UserReduced;
}

export type UserReduced =
  | { readonly kind: 'folded'; readonly changes: readonly (CellWrite | CellRemoval)[] }
  | { readonly kind: 'not_folded' }
  | { readonly kind: 'refused'; readonly reason: string };

interface Cell {
  readonly kind: string;
  readonly id: string;
  readonly field: string;
  readonly shape: 'register' | 'set' | 'list' | 'counter' | 'latest';
  /** It is empty for a register, and only there. */
  readonly member: string;
}

interface CellWrite extends Cell {
  readonly effect: 'register';
  /** JSON text. */
  readonly value: string;
  /** Which version wins. It must be the same for all writes of a cell. */
  readonly rule: 'higher' | 'lower';
  readonly version: { readonly rank: bigint; readonly lamport: bigint; readonly site: bigint; readonly seq: bigint };
}

interface CellRemoval extends Cell {
  readonly effect: 'remove';
  readonly seq: bigint;
}
