/** A count with the words that agree with it: "1 row", "2 rows". */
export const counted = (count: number | bigint | string, singular: string, plural = `${singular}s`): string =>
  `${count} ${Number(count) === 1 ? singular : plural}`;
