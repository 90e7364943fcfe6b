// The kinds of the rows that libs/fold/emit keeps for a projection. No reducer may write them, and no list shows them.
const PREFIX = '(emits) ';

export const startsKindOf = (kind: string): string => PREFIX + kind;

export const isStartsKind = (kind: string): boolean => kind.startsWith(PREFIX);
