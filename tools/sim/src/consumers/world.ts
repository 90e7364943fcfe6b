import { createSecretKey } from 'node:crypto';
import type { Consumer, ConsumerStore } from '@tidemark/op-store';
import { MemoryConsumerRows, MemoryConsumerStore, MemoryOpStore } from '@tidemark/op-store/testing';
import { Consumers, type Reply, type WebhookRequest, Webhooks } from '@tidemark/relay';
import type { Scheduler } from '../scheduler/scheduler.ts';
import { SimProcess } from '../scheduler/sim-process.ts';
import { Judge, seqsIn } from './judge.ts';
import type { ConsumerMutant } from './mutants.ts';
import { Network } from './network.ts';

export const KEY = { stream: 'orders', name: 'crm' };

const LIMITS = { ops: 5, bytes: 1024 * 1024 };
const ENTRY = { ...KEY, url: 'receiver', secretFile: 'secret', from: 0n, limits: LIMITS, parkOn: [422] };
const UNORDERED_ENTRY = { ...ENTRY, limits: { ...LIMITS, ops: 1 }, isUnordered: true };
const KEYS = [createSecretKey(Buffer.from('secret'))];
/** The receiver refuses every op whose seq is a multiple of this, until the storm is over. */
const POISON = 17;
/** Without strict order, it also returns 502 for two ops in a row out of this many. */
const CRASHING = 7;

/** One log with one row, its receiver, and the real code of relays and workers around them. */
export class ConsumerWorld {
  readonly log = new MemoryOpStore();
  readonly judge: Judge;
  readonly network: Network;
  isReceiverDown = false;
  readonly #rows = new MemoryConsumerRows();
  readonly #scheduler: Scheduler;
  readonly #mutant: Partial<ConsumerMutant>;
  readonly #receivedIds = new Set<string>();
  readonly #relays: Webhooks[] = [];
  readonly #isUnordered: boolean;
  #processes = 0;

  constructor(scheduler: Scheduler, mutant: Partial<ConsumerMutant>, isUnordered = false) {
    this.judge = new Judge(isUnordered);
    this.#isUnordered = isUnordered;
    this.#scheduler = scheduler;
    this.#mutant = mutant;
    this.network = new Network(scheduler);
  }

  get row(): Consumer | undefined {
    return [...this.#rows.consumers.values()][0];
  }

  newProcess(name: string): SimProcess {
    return new SimProcess(name, this.#scheduler, ++this.#processes);
  }

  /** The rules of consumers, as a process reaches them. */
  rulesFor(process: SimProcess): Consumers {
    return new Consumers({
      consumers: this.#storeFor(process),
      database: this.network.remote(process, this.log),
      keeping: (_stream, _cursor, write) => write(),
      clock: process,
      random: process.random,
    });
  }

  /** Each relay may miss it. */
  notify(): void {
    for (const relay of this.#relays) if (this.#scheduler.chance(0.8)) relay.appended(KEY.stream);
  }

  runRelay(process: SimProcess, stopping: AbortSignal): Promise<void> {
    const rules = this.rulesFor(process);
    const post = async (request: WebhookRequest): Promise<Reply> => {
      if (process.alive) this.judge.sent(request);
      const reply = await this.network
        .call(process, 'posts', 0.1, async () => this.#receive(request))
        .catch((): Reply => ({ kind: 'unanswered', reason: 'no response' }));
      this.judge.replied(request, reply);
      return reply;
    };
    const relay = new Webhooks({
      consumers: this.#storeFor(process),
      opStore: this.network.remote(process, this.log),
      create: async (key) => (await rules.create(key, { from: key.from, owner: null }, 'webhook')).consumer,
      post: this.#mutant.post?.(post) ?? post,
      keysIn: async () => KEYS,
      hold: { reason: null, refresh: async () => {} },
      clock: process,
      sleeper: process,
      random: process.random,
      log: { info() {}, warn() {} },
      metrics: { posted() {} },
    });
    relay.configure([this.#isUnordered ? UNORDERED_ENTRY : ENTRY]);
    this.#relays.push(relay);
    return relay.run(stopping);
  }

  /** Claims, reads, handles and commits, and claims again after any fault. */
  async runWorker(process: SimProcess, stopping: AbortSignal): Promise<void> {
    const [rules, log] = [this.rulesFor(process), this.network.remote(process, this.log)];
    const work = async (): Promise<void> => {
      const [lease, start] = await rules.claim(KEY, null, { worker: process.name, leaseMs: 30_000 });
      for (let cursor = start; !stopping.aborted;) {
        const { ops, next } = await log.read(KEY.stream, cursor, LIMITS.ops);
        await process.sleep(ops.length > 0 ? 100 : 2000);
        for (const { seq } of ops) this.judge.done.add(Number(seq));
        await rules.commit(KEY, null, { lease, cursor: (cursor = next), release: stopping.aborted });
      }
    };
    while (!stopping.aborted) await work().catch(() => process.sleep(3000));
  }

  #receive(request: WebhookRequest): Reply {
    const [id, seqs] = [request.headers['webhook-id']!, seqsIn(request)];
    const { judge, network } = this;
    // Later ops may pass a 503, but not a 429.
    const isLimited = this.#isUnordered && seqs.some((seq) => seq % 2 === 1);
    if (this.isReceiverDown) return { kind: 'answered', status: isLimited ? 429 : 503 };
    if (network.isStormy && seqs.some((seq) => seq % POISON === 0)) {
      for (const seq of seqs) judge.refused.add(seq);
      network.anomalies.parked++;
      return { kind: 'answered', status: 422 };
    }
    if (this.#isUnordered && network.isStormy && seqs.some((seq) => seq % CRASHING < 2))
      return { kind: 'answered', status: 502 };
    if (this.#receivedIds.has(id)) network.anomalies.repeat++;
    else for (const seq of seqs) judge.applied(seq);
    this.#receivedIds.add(id);
    for (const seq of seqs) judge.done.add(seq);
    return { kind: 'answered', status: 204 };
  }

  #storeFor(process: SimProcess): ConsumerStore {
    const store = new MemoryConsumerStore(this.#rows);
    const save = store.save.bind(store);
    store.save = async (given, replaces) => {
      const stored = this.row ?? null;
      const { isUnfenced, write } = this.#mutant;
      const version = stored?.version ?? null;
      if (version !== replaces && !(isUnfenced && replaces !== null)) return false;
      const next = stored !== null && write !== undefined ? await write(given, stored, this.log) : given;
      this.judge.saved(process.name, stored, next);
      return save(next, version);
    };
    return this.network.remote(process, store);
  }
}
