import { createSecretKey } from 'node:crypto';
import { setImmediate as quiet } from 'node:timers/promises';
import { Fault } from '@tidemark/kernel';
import { ManualTime, SeededRandom } from '@tidemark/kernel/testing';
import { MemoryConsumerStore, MemoryOpStore, someOps } from '@tidemark/op-store/testing';
import { Consumers } from '../consumers/consumers.ts';
import type { Webhook } from './delivery.ts';
import { askedPauseMs, pauseMs, type Reply } from './settle.ts';
import { Webhooks } from './webhooks.ts';

const LIMITS = { ops: 2, bytes: 1024 * 1024 };
const CRM: Webhook = { stream: 's', name: 'crm', url: 'crm', secretFile: 'f', from: 0n, limits: LIMITS, parkOn: [422] };
const status = (code: number, retryAfter?: string): Reply => ({ kind: 'answered', status: code, retryAfter });

/** Relays on one log, whose receivers answer what `reply` returns. */
class Site {
  readonly time = new ManualTime();
  readonly random = new SeededRandom(1);
  readonly log = new MemoryOpStore();
  readonly store = new MemoryConsumerStore();
  readonly hold = { reason: null as string | null, refresh: async () => {} };
  readonly requests: { url: string; id: string; seqs: number[] }[] = [];
  readonly logged: string[] = [];
  readonly rules = new Consumers({
    consumers: this.store,
    database: this.log,
    keeping: (_stream, _cursor, write) => write(),
    clock: this.time,
    random: this.random,
  });
  reply: (seqs: number[], url: string) => Reply | Promise<Reply> = () => status(204);
  keysIn = async () => [createSecretKey(Buffer.from('secret'))];
  statements = 0;
  #pushes = 0;

  async start(...entries: Webhook[]) {
    const relay = new Webhooks({
      consumers: this.#counted(this.store),
      opStore: this.#counted(this.log),
      create: async (one) => (await this.rules.create(one, { from: one.from, owner: null }, 'webhook')).consumer,
      post: async ({ url, headers, body }) => {
        const seqs = (JSON.parse(body.toString()) as { ops: { seq: number }[] }).ops.map(({ seq }) => seq);
        this.requests.push({ url, id: headers['webhook-id']!, seqs });
        return this.reply(seqs, url);
      },
      keysIn: () => this.keysIn(),
      hold: this.hold,
      clock: this.time,
      sleeper: this.time,
      random: this.random,
      log: { info() {}, warn: (fields) => void this.logged.push(JSON.stringify(fields)) },
      metrics: { posted() {} },
    });
    const stop = new AbortController();
    relay.configure(entries);
    const ended = relay.run(stop.signal);
    await quiet();
    return Object.assign(relay, { stop: () => (stop.abort(), ended) });
  }

  /** No relay is notified. */
  async push(count: number, stream = 's'): Promise<void> {
    await this.log.append(stream, someOps(count, `push-${++this.#pushes}`));
  }

  async pass(secs: number): Promise<void> {
    for (let passed = 0; passed < secs; passed++) await quiet(this.time.advance(1000));
  }

  async row() {
    return this.rules.status(await this.rules.find(CRM));
  }

  /** The seqs of the requests since the last call. */
  sent(): number[][] {
    return this.requests.splice(0).map(({ seqs }) => seqs);
  }

  #counted<Store extends object>(store: Store): Store {
    const count = (method: (...given: unknown[]) => unknown) => {
      this.statements++;
      return method.bind(store);
    };
    return new Proxy(store, { get: (_, name) => count(Reflect.get(store, name) as () => unknown) });
  }
}

async function withOps(count: number): Promise<Site> {
  const site = new Site();
  await site.push(count);
  return site;
}

test('CON-4: ops go out in batches, at once after a notification and within a sweep without one', async () => {
  const site = await withOps(3);
  const relay = await site.start(CRM, { ...CRM, name: 'new', url: 'new', from: 'head' });
  expect(site.sent()).toEqual([[1, 2], [3]]);
  await site.push(1);
  await quiet(relay.appended('s'));
  expect(site.sent()).toEqual([[4], [4]]);
  await site.push(1);
  await site.pass(10);
  expect(site.sent()).toEqual([[5], [5]]);
});

test('CON-3: a failed batch is repeated as it was, whatever is appended or configured, and appends do not hasten that', async () => {
  const site = await withOps(2);
  site.reply = () => status(308, '120');
  const relay = await site.start(CRM);
  await site.push(2);
  relay.appended('s');
  relay.configure([{ ...CRM, limits: { ...LIMITS, ops: 1 } }]);
  await site.pass(119);
  const failure = { attempts: 1, reason: expect.stringContaining('308, and redirects are not followed') };
  expect(await site.row()).toMatchObject({ cursor: 0n, failure });
  await site.pass(1);
  site.reply = () => status(200);
  await quiet(relay.configure([{ ...CRM, url: 'mended' }]));
  expect(new Set(site.requests.slice(0, 3).map(({ id }) => id)).size).toBe(1);
  expect(site.sent().join(' ')).toBe('1,2 1,2 1,2 3,4');
  expect(await site.row()).toMatchObject({ cursor: 4n, failure: null });
});

test('waits double up to five minutes, and Retry-After counts from a second to an hour', () => {
  const random = (fraction: number) => ({ fraction: () => fraction, bytes: () => new Uint8Array() });
  expect([1, 2, 9, 10, 5000].map((nth) => pauseMs(nth, random(0)))).toEqual([1000, 2000, 256_000, 300_000, 300_000]);
  expect(pauseMs(1, random(1))).toBe(500);
  const headers = ['0', '7', '9'.repeat(400), 'Thu, 01 Jan 1970 00:00:09 GMT', '-1', 'soon GMT', undefined];
  const asked = headers.map((header) => askedPauseMs(status(429, header), 0));
  expect(asked).toEqual([1000, 7000, 3_600_000, 9000, null, null, null]);
});

test('CON-3: a retry of a parked batch is one request with its id, and leaves the cursor alone', async () => {
  const site = await withOps(4);
  site.reply = ([first]) => status(first === 1 ? 422 : 204);
  await site.start(CRM);
  const [refused] = site.requests.splice(0);
  for (const [code, parked] of [
    [503, [{ last: 2n, status: 503, retry: false }]],
    [204, []],
  ] as const) {
    site.reply = () => status(code);
    await site.rules.retryParked(CRM, 2n);
    await site.pass(60);
    expect(site.requests.splice(0)).toEqual([refused]);
    const failure = code === 204 ? null : { reason: expect.stringContaining('stays parked') };
    expect(await site.row()).toMatchObject({ cursor: 4n, parked, failure });
  }
});

test('with 100 parked batches a webhook waits, until one is dropped', async () => {
  const site = await withOps(202);
  site.reply = () => status(422);
  await site.start(CRM);
  await site.pass(400);
  const failure = { reason: expect.stringContaining('100 batches are parked already') };
  expect(await site.row()).toMatchObject({ cursor: 200n, failure });
  await site.rules.dropParked(CRM, 2n);
  await site.pass(10);
  expect(await site.row()).toMatchObject({ cursor: 202n, failure: null, parked: { length: 100 } });
});

test('after a move ops come again under new ids, and no two parked batches have the same name', async () => {
  const site = await withOps(2);
  site.reply = () => status(422);
  await site.start(CRM);
  for (const cursor of [1n, 0n]) {
    await site.rules.move(CRM, cursor);
    await site.pass(10);
    expect((await site.row()).parked).toMatchObject([{ after: 0n, last: 2n }]);
  }
  expect(new Set(site.requests.map(({ id }) => id)).size).toBe(3);
});

test('CON-3: erased ops are passed without a request, also those of a batch that has failed', async () => {
  const site = await withOps(5);
  site.reply = () => status(500);
  await site.start(CRM);
  await site.log.erase('s');
  await site.pass(20);
  expect([site.sent(), await site.row()]).toMatchObject([[[1, 2]], { cursor: 5n, failure: null }]);
});

test('ops that were read ahead are not sent if a slow request has given an erasure time', async () => {
  const site = await withOps(8);
  site.reply = async ([first]) => {
    await quiet();
    if (first === 3) await site.log.erase('s').then(() => site.time.advance(1000));
    return status(204);
  };
  await site.start(CRM);
  for (let turns = 0; turns < 10; turns++) await quiet();
  expect(site.sent().join(' ')).toBe('1,2 3,4');
});

test('without its secret, while held, and below deleted ops a webhook says why, and skips nothing', async () => {
  const site = await withOps(1);
  const [{ keysIn }, read] = [site, site.log.read];
  const expectWaiting = async (reason: string) => {
    await site.pass(20);
    const failure = { reason: expect.stringContaining(reason) };
    expect([site.sent(), await site.row()]).toMatchObject([[], { cursor: 0n, failure }]);
  };
  site.log.read = () => Promise.reject(new Fault('gone', 'ops up to 1 were deleted'));
  const relay = await site.start(CRM);
  await expectWaiting('were deleted: move the cursor');
  site.keysIn = () => Promise.reject(new Error('no secret'));
  site.log.read = read;
  await expectWaiting('no secret');
  Object.assign(site, { keysIn }).hold.reason = 'a copy';
  await site.pass(300);
  await expectWaiting('a copy');
  expect(relay.warnings()).toEqual(['a copy']);
  site.hold.refresh = async () => void (site.hold.reason = null);
  await site.pass(10);
  expect([site.sent(), relay.warnings()]).toEqual([[[1]], []]);
});

test('a name that a consumer has, and a start above the head, are reported once and stop no other webhook', async () => {
  const site = await withOps(1);
  await site.rules.create({ stream: 's', name: 'taken' }, { from: 0n, owner: null });
  const relay = await site.start({ ...CRM, name: 'taken' }, { ...CRM, name: 'high', from: 9n }, CRM);
  await site.pass(20);
  expect(site.logged).toEqual([expect.stringMatching(/high.*above the head/), expect.stringMatching(/taken.*rename/)]);
  expect([site.sent(), relay.warnings().length]).toEqual([[[1]], 1]);
});

test('a relay keeps its lease while it runs, and gives it up when it stops or loses the entry', async () => {
  const site = new Site();
  const relays = [];
  for (const url of ['a', 'b', 'c']) relays.push(await site.start({ ...CRM, url }));
  const senders = async (secs: number) => {
    await site.pass(secs);
    await site.push(1);
    await site.pass(10);
    return site.requests.splice(0).map(({ url }) => url);
  };
  expect(await senders(100)).toEqual(['a']);
  await relays[0]!.stop();
  expect(await senders(0)).toEqual(['b']);
  await quiet(relays[1]!.configure([]));
  expect(await senders(0)).toEqual(['c']);
});

test('1,000 idle webhooks cost the statements of one, and receivers that hang delay no other', async () => {
  const idleCost = async (site: Site, count: number) => {
    const entries = Array.from({ length: count - 1 }, (_, at) => ({ ...CRM, stream: `s${at}`, url: 'hangs' }));
    const relay = await site.start(...entries, CRM);
    site.statements = 0;
    await site.pass(60);
    return { relay, statements: site.statements };
  };
  const site = new Site();
  const [many, one] = [await idleCost(site, 1000), await idleCost(new Site(), 1)];
  expect([many.statements, one.statements]).toEqual([24, 24]);
  site.reply = (_, url) => (url === 'hangs' ? new Promise(() => {}) : status(204));
  for (let at = 0; at < 999; at++) await site.push(1, `s${at}`);
  await site.pass(10);
  expect(site.sent()).toHaveLength(999);
  await site.push(3);
  await quiet(many.relay.appended('s'));
  expect(site.sent()).toEqual([[1, 2], [3]]);
});
