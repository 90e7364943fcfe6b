import type { Stats } from '@tidemark/wire/responses';
import type { Read } from './api.ts';

/** The last two answers of one process, and how many answers have come from others since. */
export interface Replica {
  readonly last: Read<Stats>;
  readonly before: Read<Stats> | undefined;
  readonly missed: number;
}

/**
 * With n replicas behind a random balancer, fewer than 1 in 1000 of a live one's gaps are longer than this many times n
 * answers.
 */
const MISSES_PER_REPLICA = 7;

/**
 * The known replicas after one more answer. Forgets one that no longer answers, or that a newer process on its host has
 * replaced.
 */
export function withStats(replicas: readonly Replica[], stats: Read<Stats>): Replica[] {
  const before = replicas.find(({ last }) => last.instance === stats.instance)?.last;
  const isReplaced = (last: Read<Stats>) =>
    before === undefined && last.host === stats.host && stats.uptime_ms < last.uptime_ms;
  const others = replicas
    .filter(({ last, missed }) => last !== before && !isReplaced(last) && missed < MISSES_PER_REPLICA * replicas.length)
    .map((replica) => ({ ...replica, missed: replica.missed + 1 }));
  return [...others, { last: stats, before, missed: 0 }];
}

export const totalOf = (replicas: readonly Replica[], counter: string): bigint =>
  replicas.reduce((total, { last }) => total + (last.counters[counter] ?? 0n), 0n);

/** Returns the rate per second, measured by each replica's own clock, or null until a replica has responded twice. */
export function rateOf(replicas: readonly Replica[], counter: string): number | null {
  const rates = replicas.flatMap(({ last, before }) => {
    if (before === undefined || last.uptime_ms <= before.uptime_ms) return [];
    const more = (last.counters[counter] ?? 0n) - (before.counters[counter] ?? 0n);
    return [(1000 * Number(more)) / Number(last.uptime_ms - before.uptime_ms)];
  });
  return rates.length === 0 ? null : rates.reduce((a, b) => a + b);
}
