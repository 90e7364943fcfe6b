/** What the tests of many tenants and relays share. */
import { type Broker, QUEUE_LEASE_MS } from '@tidemark/broker';
import { type PostgresQueues, connectPostgresBroker } from '@tidemark/broker/postgres';
import { until } from '@tidemark/kernel/testing';
import { MemoryOpStore, readAll } from '@tidemark/op-store/testing';
import { Intake } from '@tidemark/relay';
import { routerOf } from '@tidemark/relay/testing';
import { closedAfterTest } from '../testing/lifetime-places.ts';
import { metrics, publish, world } from './queue-order.ts';

export const tenantsOf = (count: number): string[] => Array.from({ length: count }, (_, n) => `t${n}`);

export async function postgresBroker(url: string): Promise<PostgresQueues> {
  return closedAfterTest(await connectPostgresBroker({ ...world, url, warn() {}, caFileSetting: 'SPEC_CA_FILE' }));
}

/** The owner of each queue that is leased. */
export async function holdersOf(broker: Broker): Promise<string[]> {
  const leases = [...(await broker.heldLeases(QUEUE_LEASE_MS))];
  return leases.filter(([name]) => name.startsWith('intake/')).map(([, owner]) => owner);
}

/** Relays in this process, on one log. */
export class Relays {
  readonly opStore = new MemoryOpStore();
  /** Events that each relay has appended or found in the log. */
  readonly work = new Map<string, number>();

  start(owner: string, broker: Broker): Intake {
    const count = (events: number): void => void this.work.set(owner, (this.work.get(owner) ?? 0) + events);
    const counting = { ...metrics, appended: count, repeated: count };
    const intake = new Intake({
      ...world,
      router: routerOf(this.opStore),
      metrics: counting,
      opStore: this.opStore,
      broker,
      owner,
    });
    const stop = new AbortController();
    const running = intake.run(stop.signal);
    closedAfterTest({ close: () => (stop.abort(), running) });
    return intake;
  }

  async idsIn(stream: string): Promise<string[]> {
    return (await readAll(this.opStore, stream, 1000)).map(({ op }) => op.targetId);
  }
}

/** Gives all tenants the same events, numbered from 0. */
export class Flow {
  readonly #broker: Broker;
  readonly #tenants: readonly string[];
  readonly #ids: string[] = [];

  constructor(broker: Broker, tenants: readonly string[]) {
    this.#broker = broker;
    this.#tenants = tenants;
  }

  get ids(): readonly string[] {
    return this.#ids;
  }

  /** At least one event each. */
  until(holds: () => boolean | Promise<boolean>): Promise<void> {
    return until(async () => {
      const id = `${this.#ids.length}`;
      await Promise.all(this.#tenants.map((tenant) => publish(this.#broker, id, tenant)));
      this.#ids.push(id);
      return holds();
    }, 20);
  }
}

/** Eight busy tenants, and relays that join until there are as many as each of `counts` says. */
export async function expectEvenShares(open: () => Promise<Broker>, counts: readonly number[]): Promise<void> {
  const [broker, relays, tenants] = [await open(), new Relays(), tenantsOf(8)];
  for (const tenant of tenants) await broker.openQueue(tenant, 10_000_000n);
  const flow = new Flow(broker, tenants);
  const intakes: Intake[] = [];
  const totalWork = (): number => [...relays.work.values()].reduce((sum, events) => sum + events, 0);
  const drained = () => until(() => totalWork() >= tenants.length * flow.ids.length);
  for (const count of counts) {
    while (intakes.length < count) intakes.push(relays.start(`relay-${intakes.length}`, await open()));
    await flow.until(async () => {
      const parts = [...Map.groupBy(await holdersOf(broker), (owner) => owner).values()];
      return parts.length === count && parts.every(({ length }) => length === tenants.length / count);
    });
    await drained();
    const [before, sent] = [new Map(relays.work), flow.ids.length];
    await flow.until(() => flow.ids.length === sent + 10);
    await drained();
    const share = (10 * tenants.length) / count;
    for (const [owner, events] of relays.work) expect(events - before.get(owner)!).toBeLessThanOrEqual(1.5 * share);
  }
  expect(await intakes[0]!.waitUntilIdle(60_000, new AbortController().signal)).toBe(0n);
  for (const tenant of tenants) expect(await relays.idsIn(`${tenant}.t`)).toEqual(flow.ids);
  expect(totalWork()).toBeLessThanOrEqual(1.2 * tenants.length * flow.ids.length);
}
