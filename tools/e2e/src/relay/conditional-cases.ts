import { readFileSync } from 'node:fs';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { connectRelay, type RelayClient } from '@tidemark/libs-client/plain';
import { root } from '../testing/root.ts';

type Relays = Readonly<Record<'a' | 'b', { readonly url: string }>>;

const WRITERS = 64;
const upTo = (last: number): number[] => Array.from({ length: last }, (_, at) => at + 1);

/** What conditional pushes promise on two relays that share a store. */
export const conditionalCases: readonly { title: string; run(relays: Relays, stream: string): Promise<void> }[] = [
  {
    title: 'CON-7: 64 writers, half on either relay, increment one counter and lose no increment',
    async run(relays, stream) {
      const clientOf = clientsOf(relays);
      const refusals = await Promise.all(upTo(WRITERS).map((nth) => increment(clientOf(nth), stream, nth)));
      const { ops } = await clientOf(0).pull(stream);
      expect(ops.map(({ value }) => Number(value))).toEqual(upTo(WRITERS));
      expect(ops.map(({ site }) => Number(site)).sort((x, y) => x - y)).toEqual(upTo(WRITERS));
      expect(refusals.some((count) => count > 0)).toBe(true);
    },
  },
  {
    title: 'CON-7: the account of the guide is not overdrawn, books once, and begins again after an erasure',
    async run(relays, stream) {
      const [book, clientOf] = [bookOfTheGuide(), clientsOf(relays)];
      expect(await book(clientOf(0), stream, 'deposit', 100n)).toBe('booked');
      const withdraw = () => Promise.all(upTo(8).map((nth) => book(clientOf(nth), stream, `out-${nth}`, -30n)));
      const outcomes = await withdraw();
      expect(outcomes.filter((outcome) => outcome === 'booked')).toHaveLength(3);
      expect(await withdraw()).toEqual(outcomes);
      expect((await clientOf(1).pull(stream)).ops.map(({ value }) => value)).toEqual(['100', '-30', '-30', '-30']);
      expect((await fetch(`${relays.a.url}/v1/streams/${stream}`, { method: 'DELETE' })).status).toBe(200);
      expect(await book(clientOf(1), stream, 'late', -1n)).toBe('refused');
      expect(await book(clientOf(1), stream, 'anew', 5n)).toBe('booked');
    },
  },
];

function clientsOf({ a, b }: Relays): (nth: number) => RelayClient {
  const clients = [a, b].map(({ url }) => connectRelay({ url }));
  return (nth) => clients[nth % 2]!;
}

/** Returns how often it was refused. Each attempt has a new op id, so a wrong refusal would count twice. */
async function increment(relay: RelayClient, stream: string, site: number): Promise<number> {
  for (let refusals = 0, head = 0, count = 0; ; refusals++) {
    const { ops, next } = await relay.pull(stream, head);
    [head, count] = [next, Number(ops.at(-1)?.value ?? count)];
    const target = { targetKind: 'counter', targetId: 'c', field: 'count', opType: 'set' };
    const op = { ...target, opId: `${site}-${refusals}`, site, lamport: head + 1, value: String(count + 1) };
    const startedMs = performance.now();
    if ((await relay.pushIf(stream, head, [op])).kind === 'pushed') return refusals;
    // The backoff of a writer, which follows the speed of the store.
    await sleep(Math.random() * Math.min(4 * (performance.now() - startedMs), 2000));
  }
}

type Book = (relay: RelayClient, stream: string, id: string, cents: bigint) => Promise<string>;

function bookOfTheGuide(): Book {
  const code = readFileSync(path.join(root, 'docs/examples/account.mjs'), 'utf8').replace(/^export /m, '');
  // oxlint-disable-next-line typescript/no-implied-eval
  return new Function(`${code}; return book;`)() as Book;
}
