/** What the tests of order on NATS share. */
import type { Broker } from '@tidemark/broker';
import { systemClock, systemRandom, systemSleeper } from '@tidemark/service-kit';
import { encodeEvent } from '@tidemark/wire';

export const world = {
  clock: systemClock,
  sleeper: systemSleeper,
  random: systemRandom,
  log: { info() {}, warn() {} },
};
export const metrics = { appended() {}, repeated() {}, parked() {} };

export async function publish(broker: Broker, id: string, tenant = '0'): Promise<void> {
  const body = encodeEvent({ table: 't', receivedTimestamp: 't', id, entity: null, data: '{}' });
  await broker.publish({ queueName: tenant, table: 't' }, body, { idempotencyKey: id });
}
