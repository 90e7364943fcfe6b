import { until } from '@tidemark/kernel/testing';
import { connectSqlite } from '@tidemark/op-store/sqlite';
import { systemClock, systemRandom, systemSleeper } from '@tidemark/service-kit/system';
import { type Relay, secretOf, type WebhookSite } from './webhook-site.ts';

/**
 * Loses a response, kills the relay that sends within a request, and changes the secret. `successor` returns the relay
 * that goes on, which this returns too.
 */
export async function deliverThroughMishaps(
  site: WebhookSite,
  first: Relay,
  successor: () => Promise<Relay>,
): Promise<Relay> {
  const { receiver } = site;
  receiver.mishaps.push(() => {});
  await site.push(first, 25);
  await site.expectAllOnce(first);

  // The batch is not full, so one that was cut anew would have the later ops too.
  receiver.mishaps.push(() => first.service.destroy());
  await site.push(first, 3).catch(() => {});
  await first.service.exited;
  site.write('secret', `${secretOf('old')}\n${secretOf('new')}\n`);
  const second = await successor();
  await site.push(second, 15);
  await site.expectAllOnce(second);

  receiver.secret = secretOf('new');
  await site.push(second, 5);
  await site.expectAllOnce(second);
  expect(receiver.counts).toEqual({ repeats: 2, refused: 0 });

  // The wrong order: the receiver has its secret before the relay.
  receiver.secret = secretOf('newest');
  await site.push(second, 5);
  await until(async () => (await site.row(second)).includes('the receiver returned 401'));
  site.write('secret', secretOf('newest'));
  await site.expectAllOnce(second);
  return second;
}

/** Ends the leases of killed relays, in place of a wait of 30 seconds. */
export async function endLeases(file: string): Promise<void> {
  const world = { clock: systemClock, sleeper: systemSleeper, random: systemRandom, log: { info() {}, warn() {} } };
  const { opStore, consumers } = await connectSqlite({ ...world, file });
  for (const worker of (await consumers.relays()).keys()) await consumers.renewRelay(worker, Date.now(), 0);
  await opStore.close();
}
