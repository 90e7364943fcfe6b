import { MemoryBroker, MemoryQueues, passManualTime } from '@tidemark/broker/testing';
import { Fault } from '@tidemark/kernel';
import { ManualTime, SeededRandom } from '@tidemark/kernel/testing';
import { MemoryOpStore, readAll } from '@tidemark/op-store/testing';
import { encodeEvent } from '@tidemark/wire';
import { Intake } from './intake.ts';
import { queueLease } from './queue-leases.ts';
import { firstChoice } from './queue-shares.ts';
import { withAppend } from './stream-intake.ts';
import { routerOf } from './testing/router.ts';

/** What a relay's calls of the log do. Those that hang arrive when the link is up again. */
type LinkState = 'up' | 'refused' | 'hanging' | 'throttled' | 'timing out';

/** Relays with their own links to one log, and tenants that each get an event every second. */
class World {
  readonly links: LinkState[] = [];
  /** Each acquisition and release of the lease of a queue. */
  readonly moves: string[] = [];
  pings = 0;
  /** The relay of each ack. */
  readonly acks: number[] = [];
  /** Stands before each renewal of the lease of a queue. */
  onRenew = (renew: () => Promise<boolean>): Promise<boolean> => renew();
  readonly #time = new ManualTime();
  readonly #queues = new MemoryQueues(this.#time);
  readonly #broker = this.#openBroker();
  readonly #log = new MemoryOpStore();
  readonly #tenants: string[] = [];
  readonly #sent: string[] = [];

  static async start(relays: number, tenants: number): Promise<World> {
    const world = new World();
    for (let nth = 0; world.#tenants.length < tenants; nth++) {
      // They fall to two relays in turn, so that no lease moves for the sake of balance.
      if (firstChoice(`t${nth}`, ['0', '1']) !== String(world.#tenants.length % 2)) continue;
      world.#tenants.push(`t${nth}`);
      await world.#broker.openQueue(`t${nth}`, 1n << 30n);
    }
    for (let nth = 0; nth < relays; nth++) world.addRelay();
    await world.pass(2000);
    await world.send(3);
    world.moves.length = 0;
    return world;
  }

  async send(seconds: number): Promise<void> {
    for (let second = 0; second < seconds; second++) {
      const id = `e${this.#sent.length}`;
      this.#sent.push(id);
      const body = encodeEvent({
        table: 'a',
        receivedTimestamp: '2026-11-30T00:00:00.000Z',
        id,
        entity: null,
        data: '{}',
      });
      for (const tenant of this.#tenants) await this.#broker.publish({ queueName: tenant, table: 'a' }, body);
      await this.pass(1000);
    }
  }

  pass(ms: number): Promise<void> {
    return passManualTime(this.#time, ms);
  }

  async expectAllInOrder(): Promise<void> {
    for (const tenant of this.#tenants)
      expect((await readAll(this.#log, `${tenant}.a`, 1000)).map(({ op }) => op.targetId)).toEqual(this.#sent);
  }

  #openBroker(): MemoryBroker {
    return new MemoryBroker({ clock: this.#time, sleeper: this.#time }, this.#queues);
  }

  addRelay(): void {
    const nth = this.links.length;
    this.links[nth] = 'up';
    const cross = async (): Promise<void> => {
      while (this.links[nth] === 'hanging') await this.#time.sleep(500);
      if (this.links[nth] === 'refused') throw new Fault('unavailable', 'no connection');
    };
    const opStore = withAppend(this.#log, async (stream, ops) => {
      await cross();
      if (this.links[nth] === 'throttled') throw new Fault('unavailable', 'throttled');
      if (this.links[nth] === 'timing out') throw new Fault('unknown_outcome', 'no response');
      return this.#log.append(stream, ops);
    });
    const head = async (stream: string): Promise<bigint> => {
      if (!stream.endsWith('.a')) this.pings++;
      await cross();
      return this.#log.head(stream);
    };
    const intake = new Intake({
      broker: this.#recordMoves(this.#recordAcks(this.#openBroker(), nth)),
      opStore: { ...opStore, head },
      router: routerOf(this.#log),
      clock: this.#time,
      sleeper: this.#time,
      random: new SeededRandom(nth),
      log: { warn() {} },
      metrics: { appended() {}, repeated() {}, parked() {} },
      owner: `relay ${nth}`,
    });
    void intake.run(new AbortController().signal);
  }

  #recordAcks(broker: MemoryBroker, nth: number): MemoryBroker {
    const consume = broker.consume.bind(broker);
    broker.consume = async (...queue) => {
      const consumer = await consume(...queue);
      const ack = consumer.ack.bind(consumer);
      consumer.ack = (deliveries) => {
        this.acks.push(nth);
        return ack(deliveries);
      };
      return consumer;
    };
    return broker;
  }

  #recordMoves(broker: MemoryBroker): MemoryBroker {
    const acquire = broker.acquireLease.bind(broker);
    broker.acquireLease = async (name, owner, ttlMs) => {
      const lease = await acquire(name, owner, ttlMs);
      if (lease === null || !name.startsWith(queueLease(''))) return lease;
      this.moves.push(`${owner} takes`);
      const release = (): Promise<void> => {
        this.moves.push(`${owner} releases`);
        return lease.release();
      };
      return { renew: () => this.onRenew(() => lease.renew()), release };
    };
    return broker;
  }
}

test.each(['refused', 'hanging'] as const)(
  'OPS-9: a relay whose calls of the log are %s lets its leases lapse, and gets its share back afterwards',
  async (state) => {
    const world = await World.start(2, 4);
    world.links[0] = state;
    await world.send(35);
    await world.expectAllInOrder();
    await world.send(30);
    expect(world.moves).toEqual(['relay 1 takes', 'relay 1 takes']);
    world.links[0] = 'up';
    await world.send(10);
    expect(world.moves.filter((move) => move.startsWith('relay 0'))).toEqual(['relay 0 takes', 'relay 0 takes']);
    await world.expectAllInOrder();
  },
);

test.each<[string, number, LinkState[]]>([
  ['the only relay loses the log', 2, ['refused']],
  ['all relays lose the log', 4, ['refused', 'hanging']],
  ['a relay and its idle standby lose the log', 1, ['hanging', 'refused']],
  ['the appends of a relay are throttled', 4, ['throttled', 'up']],
])('OPS-9: no lease moves if %s, and the next retry stores the events', async (_, tenants, states) => {
  const world = await World.start(states.length, tenants);
  Object.assign(world.links, states);
  await world.send(50);
  // The outage does not end for all at the same moment.
  for (let nth = states.length - 1; nth >= 0; nth--) {
    world.links[nth] = 'up';
    await world.send(6);
  }
  await world.expectAllInOrder();
  await world.send(20);
  expect(world.moves).toEqual([]);
});

test('OPS-9: a relay does not ping the log while it appends or all queues are empty', async () => {
  const world = await World.start(1, 1);
  await world.send(20);
  await world.pass(20_000);
  await world.send(1);
  expect(world.pings).toBe(0);
});

test('OPS-9: a queue that moves to a new relay after an append without a response is not released early', async () => {
  const world = await World.start(1, 2);
  world.links[0] = 'timing out';
  await world.send(2);
  world.addRelay();
  await world.send(10);
  expect(world.moves).toEqual(['relay 1 takes']);
});

test('BRK-5: events keep their order when the response to a renewal is late', async () => {
  const world = await World.start(1, 1);
  world.links[0] = 'hanging';
  await world.send(2);
  const response = Promise.withResolvers<void>();
  world.onRenew = async (renew) => {
    // As on NATS, a renewal fails until the previous one has its response.
    world.onRenew = async () => false;
    const isHeld = await renew();
    await response.promise;
    world.onRenew = (next) => next();
    return isHeld;
  };
  await world.send(4);
  world.links[0] = 'up';
  await world.pass(600);
  response.resolve();
  await world.send(10);
  await world.expectAllInOrder();
});

test('BRK-5: a relay does not ack an append that succeeds after it has lost the queue', async () => {
  const world = await World.start(2, 1);
  world.links[0] = 'hanging';
  await world.send(35);
  world.acks.length = 0;
  world.links[0] = 'up';
  await world.send(3);
  expect(new Set(world.acks)).toEqual(new Set([1]));
});
