import { strict as assert } from 'node:assert';
import path from 'node:path';
import { connectConsumer } from '@tidemark/libs-client/plain';
import { Receiver } from './receiver.ts';
import { type Finding, inTurns, type Part, settingsOf, type Site, STORES, timed, withSite } from './site.ts';
import { ratesOf } from './speeds.ts';

const ONE_IN = 1000;

const isRare = (at: number): boolean => (at + 1) % ONE_IN === 0;
const recordOf = (id: string, at: number): string =>
  JSON.stringify({ id, body: { id, type: isRare(at) ? 'rare' : 'common', data: { customer: 'acme', amount: at } } });

/** A webhook with `payload`, beside a thread that posts the same bodies from memory and syncs a cursor after each. */
export const singleEvents: Part = async (quick) => {
  const findings: Finding[] = [];
  const count = quick ? 300 : 2000;
  const receiver = await Receiver.start();
  for (const store of STORES) {
    const webhooks = [{ name: 'timed', stream: 's', url: receiver.url, payload: '/body' }];
    const compared = await withSite(await settingsOf(store), webhooks, async (site) => {
      const ids = await site.fill('s', count, recordOf);
      const deliver = async (): Promise<number> => {
        await caughtUp(site, count);
        return replay(site, receiver, ids);
      };
      await deliver();
      const loop = receiver.bareLoop(path.join(site.folder, 'cursor'));
      const post = () => receiver.receive(count, ids, () => loop.postMessage(null));
      return inTurns(quick ? 3 : 7, deliver, post).finally(() => loop.terminate());
    });
    const what = `${store}: speed of a webhook with single events, against a loop that posts and syncs a cursor`;
    findings.push({ what, value: 1 / compared.ratio, from: ratesOf(count, compared) });
  }
  receiver.close();
  return findings;
};

/** A webhook with `where`, from the move of its cursor to its last match, beside plain pulls of the same ops. */
export const filteredEvents: Part = async (quick) => {
  const findings: Finding[] = [];
  const count = quick ? 20_000 : 100_000;
  const receiver = await Receiver.start();
  for (const store of STORES) {
    const where = { '/body/type': 'rare' };
    const webhooks = [{ name: 'timed', stream: 's', url: receiver.url, payload: '/body', where }];
    const compared = await withSite(await settingsOf(store), webhooks, async (site) => {
      const ids = await site.fill('s', count, recordOf);
      const rare = ids.filter((_, at) => isRare(at));
      const deliver = async (): Promise<number> => {
        await caughtUp(site, count);
        return timed(() => replay(site, receiver, rare));
      };
      return inTurns(quick ? 3 : 7, deliver, () => timed(() => pull(site, ids)));
    });
    const what = `${store}: speed of a filter that matches 1 event in ${ONE_IN}, against plain pulls`;
    findings.push({ what, value: 1 / compared.ratio, from: ratesOf(count, compared) });
  }
  receiver.close();
  return findings;
};

const caughtUp = (site: Site, head: number): Promise<void> => site.until('s', 'timed', ({ cursor }) => cursor === head);

const replay = (site: Site, receiver: Receiver, ids: readonly string[]): Promise<number> =>
  receiver.receive(ids.length, ids, () => site.ask('POST', 's', 'timed', '/move', { cursor: 0 }));

async function pull(site: Site, ids: readonly string[]): Promise<void> {
  let at = 0;
  for await (const { ops } of connectConsumer({ url: site.relay.url }).pages('s', 0, { limit: 500 }))
    for (const { opId } of ops) assert.equal(opId, ids[at++]);
  assert.equal(at, ids.length);
}
