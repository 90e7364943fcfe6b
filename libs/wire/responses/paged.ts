/** A page with its items in the field `Name`. `next` is the `after` of the following page, or null on the last. */
export type Paged<Name extends string, Item, Key = string> = Record<Name, readonly Item[]> & { next: Key | null };
