import { deepEqual } from 'node:assert/strict';
import type { ConformanceCase } from '@tidemark/kernel/testing';
import type { Member, Views } from '../../port.ts';
import { MemoryViews } from '../memory.ts';
import { EPOCH, type Mutants, STREAM, type ViewsHarness, change, version } from './harness.ts';

const KIND = 'per_customer';

/** The total of a group for the log up to a seq. */
const total = (id: string, through: bigint) =>
  change({ kind: KIND, id, value: `{"count":${through}}`, version: version({ lamport: through, seq: through }) });

const stored = (through: bigint): Member => ({ value: total('', through).value, version: total('', through).version });

const read = (views: Views, ids: readonly string[], epoch = EPOCH) => views.registers(STREAM, epoch, KIND, 'body', ids);

/** What totals need of a store: many registers in one call, of any epoch, as they are now. */
export const batchCases: readonly ConformanceCase<ViewsHarness>[] = [
  {
    title:
      'TOT-2: a worker reads the totals that another has just written, and of two writes the one with the higher seq stays',
    kills: 'remembersRegisters',
    alsoFails: ['comparesDigits'],
    async run({ open }) {
      const [first, second] = [await open(), await open()];
      await first.apply(STREAM, EPOCH, [total('Bo', 2n)]);
      deepEqual(await read(second, ['Bo', 'Al']), new Map([['Bo', stored(2n)]]));
      await first.apply(STREAM, EPOCH, [total('Bo', 10n), total('Al', 9n)]);
      await second.apply(STREAM, EPOCH, [total('Bo', 4n)]);
      deepEqual(
        await read(second, ['Bo', 'Al']),
        new Map([
          ['Bo', stored(10n)],
          ['Al', stored(9n)],
        ]),
      );
    },
  },
  {
    title: 'TOT-2: totals are read from the epoch that is asked for, also before it is shown',
    kills: 'readsRegistersOfTheFirstEpoch',
    alsoFails: ['competesAcrossEpochs'],
    async run({ open }) {
      const views = await open();
      await views.apply(STREAM, EPOCH, [total('Bo', 7n), total('Al', 8n)]);
      await views.apply(STREAM, EPOCH + 1, [
        total('Bo', 3n),
        { ...total('Cy', 4n), kind: 'other' },
        { ...total('Di', 5n), field: 'other' },
      ]);
      deepEqual(await read(views, ['Al', 'Bo', 'Cy', 'Di'], EPOCH + 1), new Map([['Bo', stored(3n)]]));
    },
  },
  {
    title: 'TOT-2: one call reads hundreds of totals, whatever their ids are',
    kills: 'readsAHundredRegisters',
    async run({ open }) {
      const views = await open();
      const odd = ['7', '07', 'null', 'NULL', '["a",null]', '"a\\"', '{a,b}', 'a#b%23', 'Zoë 🚲', 'é'.repeat(270)];
      const ids = [...odd, ...Array.from({ length: 120 }, (_, nth) => `group ${nth}`)];
      await views.apply(
        STREAM,
        EPOCH,
        ids.map((id, nth) => total(id, BigInt(nth + 1))),
      );
      deepEqual(await read(views, [...ids, 'none']), new Map(ids.map((id, nth) => [id, stored(BigInt(nth + 1))])));
      deepEqual(await read(views, []), new Map());
    },
  },
];

type RegistersArgs = Parameters<Views['registers']>;

class RemembersRegisters extends MemoryViews {
  readonly #results = new Map<string, ReadonlyMap<string, Member>>();

  override async registers(...args: RegistersArgs) {
    const key = JSON.stringify(args);
    this.#results.set(key, this.#results.get(key) ?? (await super.registers(...args)));
    return this.#results.get(key)!;
  }
}

class ReadsRegistersOfTheFirstEpoch extends MemoryViews {
  override registers(...[stream, , kind, field, ids, member]: RegistersArgs) {
    return super.registers(stream, EPOCH, kind, field, ids, member);
  }
}

class ReadsAHundredRegisters extends MemoryViews {
  override registers(...[stream, epoch, kind, field, ids, member]: RegistersArgs) {
    return super.registers(stream, epoch, kind, field, ids.slice(0, 100), member);
  }
}

export const batchMutants: Mutants = {
  remembersRegisters: (store) => new RemembersRegisters(store),
  readsRegistersOfTheFirstEpoch: (store) => new ReadsRegistersOfTheFirstEpoch(store),
  readsAHundredRegisters: (store) => new ReadsAHundredRegisters(store),
};
