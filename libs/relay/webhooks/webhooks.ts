import { asFault, Semaphore, WaitQueue } from '@tidemark/kernel';
import {
  allConsumers,
  type Consumer,
  type ConsumerKey,
  type ConsumerLease,
  type Layouts,
  leaseEndMs,
  type OpStore,
  randomToken,
} from '@tidemark/op-store';
import { parseLayoutName } from '@tidemark/wire';
import { MISSING_FIELD } from '@tidemark/wire/checks';
import { readRange } from './batch.ts';
import { WebhookDelivery, type DeliveryOptions, type WebhookRow } from './delivery.ts';
import type { Webhook } from './entry.ts';
import { findResendObstacle } from './resend.ts';

export interface WebhooksOptions extends DeliveryOptions {
  readonly opStore: DeliveryOptions['opStore'] & Pick<OpStore, 'ends'>;
  readonly hold: DeliveryOptions['hold'] & { refresh(): Promise<void> };
  readonly layouts?: Pick<Layouts, 'among'>;
  /** Creates the row unless there is one, and returns it. */
  create(webhook: Webhook): Promise<Consumer>;
}

const LEASE_MS = 30_000;
/** Without a notification, another relay's op is noticed this late. DynamoDB bills each sweep, also when idle. */
const SWEEP_MS = 10_000;
const FORGET_RELAY_MS = 86_400_000;
/** The number of concurrent writes of a sweep, which must leave connections for the appends. */
const WRITES_AT_ONCE = 4;
const NAME_TAKEN = 'a consumer has this name: rename the webhook, or remove the consumer if it is no longer used';
const NOT_RUNNING = 'some webhooks do not run: the log of the relay says which, and why';

const keyOf = ({ stream, name }: ConsumerKey): string => `${name}/${stream}`;
const isWebhook = (row: Consumer): row is WebhookRow => row.webhook !== null;

/**
 * The webhooks of one relay. A sweep compares the operator's entries with the rows and the heads of their streams: it
 * creates rows, takes the leases that nobody has, and finds what no notification has told. One write renews all leases.
 * So an idle webhook costs no statement of its own.
 */
export class Webhooks {
  readonly #options: WebhooksOptions;
  readonly #worker: string;
  readonly #sweepWanted = new WaitQueue();
  /** The running deliveries, by stream and name. */
  readonly #running = new Map<string, Map<string, WebhookDelivery>>();
  readonly #runs = new Set<Promise<void>>();
  #entries: ReadonlyMap<string, Webhook> = new Map();
  #problems: ReadonlySet<string> = new Set();

  constructor(options: WebhooksOptions) {
    this.#options = options;
    this.#worker = `relay-${randomToken(options.random).slice(0, 16)}`;
  }

  /** Replaces the entries. A removed one keeps its row. */
  configure(webhooks: readonly Webhook[]): void {
    this.#entries = new Map(webhooks.map((webhook) => [keyOf(webhook), webhook]));
    this.sweepSoon();
  }

  /** Call this when an operator has changed a row or the hold. Other relays notice that with their next sweep. */
  sweepSoon(): void {
    this.#sweepWanted.wakeAll();
  }

  /** The stream may have new ops. */
  appended(stream: string): void {
    for (const delivery of this.#running.get(stream)?.values() ?? []) delivery.wake();
    if (this.#running.has(parseLayoutName(stream) ?? '')) this.sweepSoon();
  }

  /** Returns why this relay's entry would not send the op. Without an entry, it leaves that to the delivery. */
  async findResendObstacle(key: ConsumerKey, seq: bigint): Promise<string | null> {
    const entries = await this.#withPartitions(this.#entries);
    const webhook = entries.get(keyOf(key));
    if (webhook === undefined) return null;
    const [sequencedOp] = await readRange(this.#options.opStore, key.stream, { after: seq - 1n, last: seq });
    return findResendObstacle(sequencedOp, webhook);
  }

  /** Returns the warnings for `/readyz`, which everybody may read. The failures of requests are in the rows. */
  warnings(): string[] {
    const { reason } = this.#options.hold;
    const held = reason !== null && this.#entries.size > 0 ? [reason] : [];
    const skipping = this.#deliveries().some((delivery) => delivery.missesField) ? [MISSING_FIELD] : [];
    return [...held, ...skipping, ...(this.#problems.size > 0 ? [NOT_RUNNING] : [])];
  }

  /** Call it before the relay takes appends, so that a webhook that begins at the head misses none of them. */
  async prepare(): Promise<void> {
    await this.#sweep(null);
  }

  /** Runs until `signal` aborts. Then it ends its leases, so that another relay can go on. Never rejects. */
  async run(signal: AbortSignal): Promise<void> {
    const { sleeper } = this.#options;
    const renewing = this.#renew(signal);
    while (!signal.aborted) {
      const seen = this.#sweepWanted.wakes;
      await this.#sweep(signal);
      await this.#sweepWanted.wait(sleeper, SWEEP_MS, signal, seen);
    }
    for (const delivery of this.#deliveries()) delivery.stop();
    await Promise.all([renewing, ...this.#runs]);
    await this.#extendLeases(0);
  }

  async #renew(signal: AbortSignal): Promise<void> {
    for (; !signal.aborted; await this.#options.sleeper.sleep(SWEEP_MS, signal)) await this.#extendLeases(LEASE_MS);
  }

  /** If this fails, the leases end by themselves. Sweeps report an unreachable store. */
  async #extendLeases(ms: number): Promise<void> {
    const { consumers, clock } = this.#options;
    await consumers.renewRelay(this.#worker, clock.now() + ms, clock.now() - FORGET_RELAY_MS).catch(() => {});
  }

  /** If `running` is null, it only creates the rows. */
  async #sweep(running: AbortSignal | null): Promise<void> {
    const problems: string[] = [];
    try {
      await this.#refreshHold();
      const entries = await this.#withPartitions(this.#entries);
      const rows = await this.#rows(entries);
      const create = async (webhook: Webhook) => void rows.set(keyOf(webhook), await this.#create(webhook));
      const missing = [...entries.values()].filter((webhook) => !rows.has(keyOf(webhook)));
      const listed = missing.filter(({ table }) => table === undefined);
      await each(listed, problems, running, create);
      const inherited = missing.filter(({ table, name }) => table && rows.has(keyOf({ stream: table, name })));
      await each(inherited, problems, running, create);
      for (const [key, row] of rows) if (entries.has(key) && !isWebhook(row)) problems.push(problemOf(row, NAME_TAKEN));
      if (running !== null) await this.#assign(entries, [...rows.values()].filter(isWebhook), problems, running);
    } catch (thrown) {
      problems.push(`the rows of the webhooks cannot be checked: ${asFault(thrown).message}`);
    }
    for (const reason of problems)
      if (!this.#problems.has(reason)) this.#options.log.warn({ reason }, 'a webhook is not running');
    this.#problems = new Set(problems);
  }

  /** The webhook of a split table also runs on each partition (PAR-7). */
  async #withPartitions(entries: ReadonlyMap<string, Webhook>): Promise<Map<string, Webhook>> {
    const split = await this.#options.layouts?.among([...entries.values()].map(({ stream }) => stream));
    const all = new Map(entries);
    for (const webhook of entries.values()) {
      const partitions = split?.get(webhook.stream)?.slice(1) ?? [];
      if (partitions.length > 0) all.set(keyOf(webhook), { ...webhook, isSplit: true });
      for (const stream of partitions)
        all.set(keyOf({ ...webhook, stream }), { ...webhook, stream, table: webhook.stream });
    }
    return all;
  }

  async #refreshHold(): Promise<void> {
    const { hold } = this.#options;
    const before = hold.reason;
    await hold.refresh();
    if (hold.reason !== before) for (const delivery of this.#deliveries()) delivery.interrupt();
  }

  /** Returns the rows of the entries, and the rows whose lease this relay has. */
  async #rows(entries: ReadonlyMap<string, Webhook>): Promise<Map<string, Consumer>> {
    const rows = new Map<string, Consumer>();
    for await (const row of allConsumers(this.#options.consumers))
      if (entries.has(keyOf(row)) || row.lease?.worker === this.#worker) rows.set(keyOf(row), row);
    return rows;
  }

  async #create(webhook: Webhook): Promise<Consumer> {
    const row = await this.#options.create(webhook);
    const fields = { stream: row.stream, webhook: row.name, cursor: String(row.cursor) };
    this.#options.log.info(fields, 'a new webhook begins after its cursor');
    return row;
  }

  /**
   * Takes the leases that have ended, gives back those of removed entries, and runs a delivery for each that it has.
   */
  async #assign(
    entries: ReadonlyMap<string, Webhook>,
    rows: readonly WebhookRow[],
    problems: string[],
    signal: AbortSignal,
  ): Promise<void> {
    const { consumers, opStore, clock, random } = this.#options;
    for (const delivery of this.#deliveries()) if (!entries.has(keyOf(delivery.key))) delivery.stop();
    const relays = await consumers.relays();
    const own: WebhookRow[] = [];
    await each(rows, problems, signal, async (row) => {
      const webhook = entries.get(keyOf(row));
      const isOwn = row.lease?.worker === this.#worker;
      if (webhook === undefined) {
        if (isOwn) await this.#setLease(row, null);
      } else if (isOwn) {
        own.push(row);
        if (!this.#deliveryOf(row)?.hasLeaseOf(row)) this.#start(webhook, row);
      } else if (leaseEndMs(row, relays) <= clock.now()) {
        const lease = { token: randomToken(random), worker: this.#worker, untilMs: clock.now() + LEASE_MS };
        const claimed = await this.#setLease(row, lease);
        if (claimed !== null) this.#start(webhook, claimed);
      } else this.#deliveryOf(row)?.interrupt();
    });
    const ends = await opStore.ends([...new Set(own.map(({ stream }) => stream))]);
    const heads = new Map(ends.map(({ stream, head }) => [stream, head]));
    for (const row of own) this.#deliveryOf(row)?.notice(entries.get(keyOf(row))!, row, heads.get(row.stream) ?? 0n);
    // A field that one stream of a table has is not missing in the others, only rare.
    const tables = Map.groupBy(rows, (row) => keyOf({ ...row, stream: entries.get(keyOf(row))?.table ?? row.stream }));
    for (const ofTable of tables.values()) {
      const states = ofTable.flatMap(({ webhook }) => webhook.filter ?? []);
      for (const row of ofTable) this.#deliveryOf(row)?.confirmFields(states);
    }
  }

  /** Null if the row has changed, and the next sweep decides again. */
  async #setLease(row: WebhookRow, lease: ConsumerLease | null): Promise<WebhookRow | null> {
    const { consumers, random } = this.#options;
    const next = { ...row, lease, version: randomToken(random) };
    return (await consumers.save(next, row.version)) ? next : null;
  }

  #start(webhook: Webhook, row: WebhookRow): void {
    const { stream, name } = row;
    const delivery = new WebhookDelivery(this.#options, webhook, row);
    const ofStream = this.#running.get(stream) ?? new Map<string, WebhookDelivery>();
    ofStream.get(name)?.stop();
    this.#running.set(stream, ofStream.set(name, delivery));
    const run = delivery.run().then(() => {
      this.#runs.delete(run);
      if (ofStream.get(name) === delivery && ofStream.delete(name) && ofStream.size === 0) this.#running.delete(stream);
    });
    this.#runs.add(run);
  }

  #deliveryOf({ stream, name }: ConsumerKey): WebhookDelivery | undefined {
    return this.#running.get(stream)?.get(name);
  }

  #deliveries(): WebhookDelivery[] {
    return [...this.#running.values()].flatMap((ofStream) => [...ofStream.values()]);
  }
}

/** The fault of one webhook becomes a problem, and does not keep the others waiting. */
async function each<Key extends ConsumerKey>(
  keys: readonly Key[],
  problems: string[],
  signal: AbortSignal | null,
  work: (key: Key) => Promise<void>,
): Promise<void> {
  const turns = new Semaphore(WRITES_AT_ONCE);
  const attempt = async (key: Key): Promise<void> => {
    if (!signal?.aborted) await work(key).catch((thrown) => problems.push(problemOf(key, asFault(thrown).message)));
  };
  await Promise.all(keys.map((key) => turns.run(() => attempt(key))));
}

function problemOf({ stream, name }: ConsumerKey, what: string): string {
  return `${name} of stream ${JSON.stringify(stream)}: ${what}`;
}
