import { MemoryBroker, MemoryQueues, passManualTime } from '@tidemark/broker/testing';
import { Fault, Semaphore } from '@tidemark/kernel';
import { ManualTime, SeededRandom } from '@tidemark/kernel/testing';
import { MemoryOpStore, readAll } from '@tidemark/op-store/testing';
import { encodeEvent } from '@tidemark/wire';
import { Intake } from './intake.ts';
import { withAppend } from './stream-intake.ts';
import { routerOf } from './testing/router.ts';

/** Relays whose calls of the broker and of the log wait for a pool of connections, as on Postgres. */
class World {
  roundTripMs = 0;
  renewals = 0;
  beforeAppend = async (_stream: string): Promise<void> => {};
  readonly warnings: string[] = [];
  readonly time = new ManualTime();
  readonly #queues = new MemoryQueues(this.time);
  readonly #broker = this.#openBroker();
  readonly #log = new MemoryOpStore();
  readonly #sent = new Map<string, string[]>();

  async send(tenants: readonly string[], table = 'a'): Promise<void> {
    for (const tenant of tenants) {
      const sent = this.#sent.get(`${tenant}.${table}`) ?? [];
      const id = `e${sent.length}`;
      this.#sent.set(`${tenant}.${table}`, [...sent, id]);
      const event = { table, receivedTimestamp: '2026-11-30T00:00:00.000Z', id, entity: null, data: '{}' };
      await this.#broker.openQueue(tenant, 1n << 30n);
      await this.#broker.publish({ queueName: tenant, table }, encodeEvent(event));
    }
  }

  pass(ms: number): Promise<void> {
    return passManualTime(this.time, ms);
  }

  /** Counts the tenants whose events are all in the log, in order. */
  async countComplete(tenants: readonly string[]): Promise<number> {
    let count = 0;
    for (const tenant of tenants) {
      const ids = (await readAll(this.#log, `${tenant}.a`, 1000)).map(({ op }) => op.targetId);
      if (ids.join() === this.#sent.get(`${tenant}.a`)?.join()) count++;
    }
    return count;
  }

  addRelay(owner: string, connections: number): void {
    const pool = new Semaphore(connections);
    const pooled =
      <Args extends unknown[], T>(call: (...args: Args) => Promise<T>) =>
      async (...args: Args): Promise<T> => {
        if (this.roundTripMs > 0) await pool.run(() => this.time.sleep(this.roundTripMs));
        return call(...args);
      };
    const broker = this.#openBroker();
    const direct = this.#openBroker();
    broker.heldLeases = pooled(direct.heldLeases.bind(direct));
    broker.consume = pooled(async (...queue) => {
      const consumer = await direct.consume(...queue);
      consumer.ack = pooled(consumer.ack.bind(consumer));
      return consumer;
    });
    broker.acquireLease = pooled(async (name, ...terms) => {
      const lease = await direct.acquireLease(name, ...terms);
      if (lease === null) return null;
      const renew = (): Promise<boolean> => {
        if (name.startsWith('intake/')) this.renewals++;
        return lease.renew();
      };
      return { renew: pooled(renew), release: pooled(() => lease.release()) };
    });
    const opStore = withAppend(this.#log, async (stream, ops) => {
      await this.beforeAppend(stream);
      return this.#log.append(stream, ops);
    });
    const intake = new Intake({
      broker,
      opStore: { ...opStore, append: pooled(opStore.append), head: pooled(opStore.head) },
      router: routerOf(this.#log),
      clock: this.time,
      sleeper: this.time,
      random: new SeededRandom(1),
      log: { warn: (_fields, message) => void this.warnings.push(message) },
      metrics: { appended() {}, repeated() {}, parked() {} },
      owner,
    });
    void intake.run(new AbortController().signal);
  }

  #openBroker(): MemoryBroker {
    return new MemoryBroker({ clock: this.time, sleeper: this.time }, this.#queues);
  }
}

const named = (prefix: string, count: number): string[] => Array.from({ length: count }, (_, nth) => prefix + nth);

test.each([
  { relays: 2, connections: 8, queues: 200, seconds: 60 },
  { relays: 1, connections: 2, queues: 60, seconds: 120 },
])('BRK-7: a backlog in many queues is stored on a slow database, and no lease lapses: %j', async (given) => {
  const world = new World();
  const tenants = named('t', given.queues);
  await world.send(tenants);
  world.roundTripMs = 300;
  for (const owner of named('relay ', given.relays)) world.addRelay(owner, given.connections);
  await world.pass(1000 * given.seconds);
  expect(await world.countComplete(tenants)).toBe(given.queues);
  expect(world.warnings).toEqual([]);
});

test.each(['busy', 'failing', 'hanging'])('BRK-7: every queue gets its turn beside many that are %s', async (state) => {
  const world = new World();
  const others = named('other', 30);
  const quiet = named('quiet', 10);
  world.beforeAppend = async (stream) => {
    if (stream.startsWith('quiet')) return;
    if (state === 'failing') throw new Fault('unavailable', 'throttled');
    if (state === 'hanging') await world.time.sleep(3_600_000);
  };
  await world.send(others);
  world.roundTripMs = 200;
  world.addRelay('relay', 4);
  for (let second = 0; second < 60; second++) {
    if (second === 5) await world.send(quiet);
    if (state === 'busy') await world.send(others);
    await world.pass(1000);
  }
  expect(await world.countComplete(quiet)).toBe(10);
});

test('BRK-7: leases that lapse when the database becomes slow are logged, and their queues are drained', async () => {
  const world = new World();
  const tenants = named('t', 60);
  world.addRelay('relay', 4);
  await world.send(tenants);
  await world.pass(600);
  world.roundTripMs = 300;
  for (let second = 0; second < 10; second++) {
    await world.send(tenants);
    await world.pass(1000);
  }
  await world.pass(90_000);
  expect(await world.countComplete(tenants)).toBe(60);
  expect(world.warnings).toEqual([expect.stringContaining('the lease of a queue has lapsed')]);
});

test('BRK-7: 64 queues are appended at the same time if only the log is slow', async () => {
  const world = new World();
  const tenants = named('t', 64);
  world.beforeAppend = () => world.time.sleep(1000);
  await world.send(tenants);
  world.addRelay('relay', 4);
  await world.pass(1400);
  expect(await world.countComplete(tenants)).toBe(64);
});

test('BRK-7: the leases of many queues with a single event each are released without a renewal', async () => {
  const world = new World();
  const tenants = named('t', 30);
  await world.send(tenants);
  world.addRelay('relay', 4);
  await world.pass(5000);
  expect([await world.countComplete(tenants), world.renewals]).toEqual([30, 0]);
});

test('BRK-7: a refused event is parked while queues wait, although another table of its tenant is busy', async () => {
  const world = new World();
  const tenants = named('t', 30);
  world.beforeAppend = async (stream) => {
    if (stream === 't0.refused') throw new Fault('invalid', 'a constraint refuses the event');
  };
  await world.send(['t0'], 'refused');
  world.roundTripMs = 300;
  world.addRelay('relay', 32);
  for (let second = 0; second < 30; second++) {
    await world.send(tenants);
    await world.pass(1000);
  }
  expect(world.warnings).toContain('dead letter: the event cannot become an op');
});
