import { type Clock, mapConcurrent, type Random } from '@tidemark/kernel';
import { partitionNames } from '@tidemark/wire';
import { type ConsumerStore, randomToken } from './consumers.ts';

interface CopyOptions {
  readonly consumers: Pick<ConsumerStore, 'ofStream' | 'save'>;
  readonly clock: Clock;
  readonly random: Random;
}

const SAVES_MAX = 8;

/**
 * Gives each consumer of a table a row at the start of every partition (PAR-7). Existing rows stay. Call it before the
 * layout is stored.
 */
export async function copyConsumers(
  { consumers, clock, random }: CopyOptions,
  table: string,
  partitions: number,
): Promise<void> {
  for (const row of await consumers.ofStream(table))
    await mapConcurrent(partitionNames(table, partitions), SAVES_MAX, (stream) => {
      const webhook = row.webhook && { generation: randomToken(random), sending: null, parked: [], failure: null };
      const start = { cursor: 0n, movedAtMs: Math.floor(clock.now()), lease: null, webhook };
      return consumers.save({ ...row, ...start, stream, version: randomToken(random) }, null);
    });
}
