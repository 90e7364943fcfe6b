import { counted } from '@tidemark/kernel/counted';
import { DEAD_LETTERS_FIX } from '@tidemark/kernel/texts';
import { error, type HealthFacts, seconds, type Trouble, WAITING_MS_MAX, warning } from './check.ts';

const FULL_SHARE = 0.8;

export function* misconfigured({ services }: HealthFacts): Iterable<Trouble> {
  for (const { app, checks } of services)
    if ((checks.queues ?? 'ok') !== 'ok')
      yield error(
        `${app}: the configuration of a queue was changed in the broker`,
        `restore what the line "queue misconfigured" in the log of ${app} names; ${app} then becomes ready automatically`,
      );
}

export function* filling({ queues }: HealthFacts): Iterable<Trouble> {
  const cure = 'find out why the relay is behind, or raise INGEST_QUEUE_BYTES: a full queue refuses events';
  for (const { tenant, bytes, bytes_max } of queues ?? []) {
    const share = Number(bytes) / Number(bytes_max);
    if (share >= FULL_SHARE) yield warning(`the queue of tenant ${tenant} is ${Math.floor(100 * share)} % full`, cure);
  }
}

export function* waiting({ queues }: HealthFacts): Iterable<Trouble> {
  const cure = 'look for failing appends in the log of the relay';
  for (const { tenant, messages, oldest_ms } of queues ?? [])
    if (Number(oldest_ms) > WAITING_MS_MAX)
      yield warning(`${messages} events of tenant ${tenant} are queued, the oldest for ${seconds(oldest_ms)}`, cure);
}

export function* deadLetters({ queues }: HealthFacts): Iterable<Trouble> {
  for (const { tenant, dead_letters } of queues ?? []) {
    const fix = `read the reasons with tidemark dlq list --tenant ${tenant}, and ${DEAD_LETTERS_FIX}`;
    if (BigInt(dead_letters) > 0n) yield warning(`tenant ${tenant} has ${counted(dead_letters, 'dead letter')}`, fix);
  }
}
