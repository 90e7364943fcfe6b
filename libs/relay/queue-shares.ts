import { fnv1a32 } from '@tidemark/wire';

/** What one relay knows of all. Its knowledge may be old, so a lease alone decides who drains a queue. */
export interface Shares {
  /** The relays that divide the queues among themselves, sorted. */
  readonly relays: readonly string[];
  /** Who drains each queue. A holder that is not among `relays` keeps what it has. */
  readonly holders: ReadonlyMap<string, string>;
}

export interface QueueShare {
  /** The queues without a holder that fall to this relay. */
  readonly take: readonly string[];
  /** How many queues it should leave to the others. */
  readonly surplus: number;
}

/** Queues are handed over only if some relay is further from the mean than this part of it. */
const TOLERANCE = 0.2;

/** Who takes a queue that was idle. All relays name the same one without asking each other. */
export function firstChoice(queueName: string, relays: readonly string[]): string {
  const hash = fnv1a32(queueName);
  // The low bits of this hash depend on few bits of the name.
  return relays[((hash >>> 16) ^ (hash & 0xffff)) % relays.length]!;
}

/** Sorts the queues differently for each relay, so that relays which want the same ones seldom collide. */
export function sortForRelay(relay: string, queueNames: readonly string[]): string[] {
  const ranked = queueNames.map((queueName) => ({ queueName, rank: fnv1a32(`${queueName} ${relay} ${queueName}`) }));
  return ranked.sort((a, b) => a.rank - b.rank).map(({ queueName }) => queueName);
}

/** Gives each of the `free` queues to the relay that has the fewest, and evens out what is left. */
export function partOf(relay: string, { relays, holders }: Shares, free: readonly string[]): QueueShare {
  const counts = new Map(relays.map((member) => [member, 0]));
  const countOf = (member: string): number => counts.get(member)!;
  for (const holder of holders.values()) if (counts.has(holder)) counts.set(holder, countOf(holder) + 1);
  const take: string[] = [];
  for (const queueName of free.toSorted()) {
    const taker = relays.reduce((least, member) => (countOf(member) < countOf(least) ? member : least));
    counts.set(taker, countOf(taker) + 1);
    if (taker === relay) take.push(queueName);
  }
  const total = [...counts.values()].reduce((sum, count) => sum + count, 0);
  const mean = total / relays.length;
  if (relays.every((member) => Math.abs(countOf(member) - mean) <= TOLERANCE * mean)) return { take, surplus: 0 };
  // What cannot be divided stays with those that have the most, so that the fewest queues move.
  const rank = relays.toSorted((a, b) => countOf(b) - countOf(a)).indexOf(relay);
  const share = Math.floor(mean) + (rank < total % relays.length ? 1 : 0);
  return { take, surplus: Math.max(0, countOf(relay) - share) };
}
