/** Math.max and Math.min for one or more bigints. */
export const highest = (...all: readonly bigint[]): bigint => all.reduce((a, b) => (a > b ? a : b));
export const lowest = (...all: readonly bigint[]): bigint => all.reduce((a, b) => (a < b ? a : b));
