import { strict as assert } from 'node:assert';
import { connectConsumer, type Op } from '@tidemark/libs-client/plain';
import { encodePush } from '@tidemark/wire';
import { openPlace } from '../dynamodb/place.ts';
import { Connection } from '../http/connection.ts';
import { readStream } from '../http/relay-client.ts';
import { figure } from '../measure/report.ts';
import { freshOps } from '../postgres/writers.ts';
import { Receiver } from './receiver.ts';
import {
  type Compared,
  type Finding,
  inTurns,
  type Part,
  settingsOf,
  type Site,
  STORES,
  timed,
  withSite,
} from './site.ts';

const PAGE_OPS = 500;
const BATCH_OPS = 100;

export const ratesOf = (ops: number, { workMs, yardstickMs }: Compared): string =>
  `${figure((1000 * ops) / workMs)} and ${figure((1000 * ops) / yardstickMs)} ops/s`;

/** `relay.consume`, which commits each page, beside `relay.pages` of the same client. */
export const consumerReads: Part = async (quick) => {
  const findings: Finding[] = [];
  const ops = quick ? 20_000 : 100_000;
  for (const store of STORES) {
    const compared = await withSite(await settingsOf(store), [], (site) => compareReads(site, ops, quick ? 3 : 7));
    const what = `${store}: speed of a consumer that commits every ${PAGE_OPS} ops, against plain pulls`;
    findings.push({ what, value: 1 / compared.ratio, from: ratesOf(ops, compared) });
  }
  return findings;
};

async function compareReads(site: Site, count: number, rounds: number): Promise<Compared> {
  const ids = await site.fill('s', count);
  const relay = connectConsumer({ url: site.relay.url });
  await site.ask('PUT', 's', 'reader', '', { from: 0 });
  const checked = async (read: (take: (ops: readonly Op[]) => boolean) => Promise<unknown>): Promise<number> => {
    let at = 0;
    const ms = await timed(() =>
      read((ops) => {
        for (const { opId } of ops) assert.equal(opId, ids[at++]);
        return at === count;
      }),
    );
    assert.equal(at, count);
    return ms;
  };
  const consume = async (): Promise<number> => {
    await site.ask('POST', 's', 'reader', '/move', { cursor: 0 });
    const done = new AbortController();
    const options = { limit: PAGE_OPS, signal: done.signal };
    const ms = await checked((take) =>
      relay.consume('s', 'reader', ({ ops }) => void (take(ops) && done.abort()), options),
    );
    assert.equal((await site.ask('GET', 's', 'reader')).cursor, count);
    return ms;
  };
  const pull = (): Promise<number> =>
    checked(async (take) => {
      for await (const { ops } of relay.pages('s', 0, { limit: PAGE_OPS })) take(ops);
    });
  return inTurns(rounds, consume, pull);
}

/** A webhook that works off a backlog, beside a thread that has the same bodies in memory and only posts them. */
export const webhookPosts: Part = async (quick) => {
  const findings: Finding[] = [];
  const ops = quick ? 10_000 : 50_000;
  const receiver = await Receiver.start();
  for (const store of STORES) {
    const webhooks = [{ name: 'timed', stream: 's', url: receiver.url }];
    const compared = await withSite(await settingsOf(store), webhooks, async (site) => {
      const deliver = await backlog(site, receiver, ops);
      await deliver.once();
      const loop = receiver.bareLoop();
      const post = () => receiver.receive(ops / BATCH_OPS, deliver.ids, () => loop.postMessage(null));
      return inTurns(quick ? 3 : 7, deliver.once, post).finally(() => loop.terminate());
    });
    const what = `${store}: speed of a webhook with batches of ${BATCH_OPS}, against a bare loop`;
    findings.push({ what, value: 1 / compared.ratio, from: ratesOf(ops, compared) });
  }
  receiver.close();
  return findings;
};

/** Fills the stream of the webhook `timed`. `once` has all of it delivered again, and returns how long that took. */
export async function backlog(site: Site, receiver: Receiver, ops: number) {
  const ids = await site.fill('s', ops);
  const caughtUp = () => site.until('s', 'timed', ({ cursor }) => cursor === ops);
  await caughtUp();
  const once = async (): Promise<number> => {
    const ms = await receiver.receive(ops / BATCH_OPS, ids, () =>
      site.ask('POST', 's', 'timed', '/move', { cursor: 0 }),
    );
    await caughtUp();
    return ms;
  };
  return { ids, once };
}

/** One writer that knows the head, beside one that pushes the same without a condition. */
export const conditionalPushes: Part = async (quick) => {
  const findings: Finding[] = [];
  const place = await openPlace();
  const stores = [
    { store: 'SQLite', settings: await settingsOf('SQLite'), pushes: 200 },
    { store: 'Postgres', settings: await settingsOf('Postgres'), pushes: 200 },
    { store: 'DynamoDB', settings: place.settings(await place.newTables()), pushes: 10 },
  ];
  for (const { store, settings, pushes } of stores)
    await withSite(settings, [], async ({ relay }) => {
      for (const ops of [1, 10]) {
        const [conditional, plain] = [
          new Writer(relay.url, `if-${ops}`, true),
          new Writer(relay.url, `plain-${ops}`, false),
        ];
        const turn = (writer: Writer) => () => writer.push(pushes, ops);
        const { ratio, workMs, yardstickMs } = await inTurns(quick ? 3 : 15, turn(conditional), turn(plain));
        for (const writer of [conditional, plain]) await writer.verify();
        const what = `${store}: time of a conditional push of ${ops}, against a plain one`;
        findings.push({
          what,
          value: ratio,
          from: `${figure(workMs)} and ${figure(yardstickMs)} ms`,
        });
      }
    });
  await place.close();
  return findings;
};

/** The only writer of a stream. */
export class Writer {
  readonly #url: string;
  readonly #stream: string;
  readonly #isConditional: boolean;
  readonly #ids: string[] = [];

  constructor(url: string, stream: string, isConditional: boolean) {
    this.#url = url;
    this.#stream = stream;
    this.#isConditional = isConditional;
  }

  /** Pushes one after the other, and returns the mean time of a push. */
  async push(pushes: number, opsEach: number): Promise<number> {
    const connection = await Connection.open(this.#url);
    const plain = `/streams/${this.#stream}/ops`;
    const ms = await timed(async () => {
      for (let nth = 0; nth < pushes; nth++) {
        const ops = freshOps(opsEach);
        const route = this.#isConditional ? `/v1${plain}?head=${this.#ids.length}` : plain;
        const { status, body } = await connection.post(route, encodePush(ops));
        assert.equal(status, 200, String(body));
        this.#ids.push(...ops.map(({ opId }) => opId));
      }
    });
    connection.close();
    return ms / pushes;
  }

  async verify(): Promise<void> {
    const stored = await Array.fromAsync(readStream(this.#url, this.#stream), ([, { opId }]) => opId);
    assert.equal(stored.join(), this.#ids.join(), `${this.#stream} differs from what was pushed`);
  }
}
