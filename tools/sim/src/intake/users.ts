// What the senders and the operator do during the storm.
import { withTimeout } from '@tidemark/kernel';
import { anOp } from '../some-op.ts';
import type { Posted } from './judge.ts';
import type { Relays } from './relays.ts';
import { type IntakeWorld, type Table, TENANT } from './world.ts';

const RETRY_MS = [200, 3000] as const;
/** After this time the operator interrupts an erasure, and runs it again. */
const PATIENCE_MS = 3000;

export class Users {
  /** The number of posts and erasures that have not succeeded yet. */
  unfinished = 0;
  readonly #world: IntakeWorld;
  readonly #relays: Relays;
  /** Whether senders go on during an erasure, against the advice of the manual. */
  readonly #sendsDuringErasures: boolean;
  readonly #sentIds = new Map<Table, number>();
  #attempts = 0;
  #pushes = 0;

  constructor(world: IntakeWorld, relays: Relays) {
    this.#world = world;
    this.#relays = relays;
    this.#sendsDuringErasures = world.scheduler.chance(0.25);
  }

  /** Posts new events, without waiting for the response. */
  send(table: Table, count: number): void {
    const first = this.#sentIds.get(table) ?? 0;
    if (table.judge.isErasing && !this.#sendsDuringErasures) return;
    this.#sentIds.set(table, first + count);
    void this.#post(table, first, count);
  }

  /** A pushed op has the time as its lamport, so that later events must be raised above it. */
  async push({ stream, judge }: Table): Promise<void> {
    const { log, time } = this.#world;
    const op = anOp({ opId: `push${++this.#pushes}`, lamport: BigInt(Math.floor(time.now())) * 1000n });
    const [outcome] = await log.append(stream, [op]);
    judge.pushed(outcome!.seq);
  }

  replay(): void {
    const letter = this.#world.oneOf(this.#world.queue.deadLetters);
    if (letter !== undefined) this.#relays.any().letters.replay(TENANT, letter.id).catch(ignore);
  }

  /** Takes the steps of `tidemark erase` until they succeed. Then the last events are sent again. */
  async erase(table: Table): Promise<void> {
    const { queue } = this.#world;
    const through = queue.lastSeq;
    const ended = table.judge.erasing(through);
    this.unfinished++;
    while (!(await this.#tryErasure(table, through)));
    this.unfinished--;
    ended();
    const sent = this.#sentIds.get(table) ?? 0;
    const count = Math.min(sent, this.#world.oneOf([1, 1, 8]));
    if (count > 0) void this.#post(table, sent - count, count);
  }

  async #tryErasure(table: Table, through: bigint): Promise<boolean> {
    const { queue, log, time } = this.#world;
    const { name, stream } = table;
    while ([...queue.messages.keys()].some((seq) => seq <= through)) await time.sleep(100);
    table.judge.checkDrained(...this.#world.contentsOf(table));
    for (const { id } of queue.deadLetters.filter(({ topic }) => topic.table === name)) queue.removeDeadLetter(id);
    // An erasure that finds no op stops no late write, which is a stated limit.
    if ((await log.head(stream)) === (await log.floor(stream))) await this.push(table);
    const erasure = this.#relays.any().erase(stream, await log.head(stream));
    const result = await withTimeout(
      time,
      PATIENCE_MS,
      erasure.then(() => 'erased', ignore),
    );
    return result === 'erased';
  }

  async #post({ name, judge }: Table, first: number, count: number): Promise<void> {
    const world = this.#world;
    const { scheduler, time } = world;
    const ids = Array.from({ length: count }, (_, nth) => first + nth);
    this.unfinished++;
    for (;;) {
      const records = ids.map((id): Posted => ({ event_id: id, attempt: ++this.#attempts }));
      const head = { tenant: TENANT, table: name, contentType: 'application/json', receivedMs: time.now() };
      const acknowledged = judge.posting(ids);
      const { status } = await world
        .oneOf(world.ingests)
        .ingest({ ...head, body: Buffer.from(JSON.stringify(records)) });
      if (status === 200) {
        acknowledged();
        break;
      }
      await time.sleep(scheduler.between(RETRY_MS));
    }
    this.unfinished--;
  }
}

function ignore(): void {}
