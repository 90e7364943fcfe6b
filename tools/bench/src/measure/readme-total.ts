import { type WrittenTotal, deriveRollups } from '@tidemark/tables';

/** The total that the README creates, on the given fields of time and amount. */
export const readmeTotal = (time: string, amount: string): WrittenTotal => ({
  by: [{ field: time, every: 'day' }, 'customer'],
  sum: [amount],
});

/** The `totals` of a table's file after `tidemark table total TABLE usage`. */
export const withRollups = (usage: WrittenTotal): Record<string, WrittenTotal> => ({
  usage,
  ...deriveRollups('usage', usage),
});
