/** Rows with a unique key of 16 bytes, which one adapter lets another write in a statement of its own. */
export interface KeyedRows<Item> {
  keyOf(item: Item): Buffer;
  /** `items` are in the order of their keys. */
  prepareWrite(items: readonly Item[]): KeyedWrite;
}

export interface KeyedWrite {
  /** One of a few constant objects, so that the statement which is built from it can be cached. */
  readonly sql: KeyedSql;
  /** The values of the parameters that follow the keys. */
  readonly values: readonly unknown[];
}

/** Parts of a statement, in which the parameter with the number `keysParameter` is the uuid[] of the keys. */
export interface KeyedSql {
  readonly valuesCount: number;
  /** A SELECT of the column `key`: the keys that have a row, or must not be written for another reason. */
  selectRefused(keysParameter: number): string;
  /** Each is an INSERT ... SELECT that a WHERE may follow. One of them fails if a key has a row. */
  inserts(keysParameter: number): string[];
}
