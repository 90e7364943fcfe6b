/**
 * Two replicas of each service on one Postgres and nothing else, with producers that check what becomes of their
 * events.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { setTimeout as after } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import type { Random } from '@tidemark/kernel';
import { decodePage } from '@tidemark/wire';
import { post } from '../testing/http.ts';
import type { ServiceName } from '../testing/launcher.ts';
import { ServiceProcess } from '../testing/service-process.ts';

const SERVICES: readonly ServiceName[] = ['relay', 'ingest', 'fold-worker'];
const ADDRESS: Readonly<Record<ServiceName, string>> = {
  relay: 'RELAY_ADDR',
  ingest: 'INGEST_ADDR',
  'fold-worker': 'FOLD_ADDR',
};
const REPLICAS = 2;
const PRODUCERS = 4;
const STREAM = '0.events';
/** A producer repeats an event until it is answered. */
const GIVE_UP_MS = 60_000;

export interface SiteOptions {
  readonly databaseUrl: string;
  readonly random: Random;
}

interface Replica {
  readonly process: ServiceProcess;
  readonly url: string;
}

let started: Site | undefined;
// Also after a test that has run out of time.
afterEach(() => started?.end());

/** Starts a site, and runs `work` on it. The site ends with the test. */
export async function withSite(options: SiteOptions, work: (site: Site) => Promise<void>): Promise<void> {
  started = new Site(options);
  await started.start();
  await work(started);
}

export class Site {
  readonly #options: SiteOptions;
  readonly #folder = mkdtempSync(path.join(tmpdir(), 'tidemark-alone-'));
  readonly #replicas = new Map<ServiceName, (Replica | undefined)[]>();
  readonly #answered = Array.from({ length: PRODUCERS }, () => 0);
  /** Answers 503, in all. */
  refused = 0;
  #isOver = false;

  constructor(options: SiteOptions) {
    this.#options = options;
  }

  async start(): Promise<void> {
    const starts = SERVICES.flatMap((service) => Array.from({ length: REPLICAS }, (_, n) => this.#launch(service, n)));
    await Promise.all(starts);
  }

  /** Events that were answered, in all. */
  get answered(): number {
    return this.#answered.reduce((sum, count) => sum + count);
  }

  /** Lets events come in until `work` has ended. An error of a producer ends it at once. */
  async underLoad(work: () => Promise<void>): Promise<void> {
    this.#isOver = false;
    const done = Promise.all(this.#answered.map((_, producer) => this.#produce(producer)));
    await Promise.race([work(), done.then(() => {})]);
    this.#isOver = true;
    await done;
  }

  /** Resolves when so many more events were answered. */
  async untilAnswered(more: number): Promise<void> {
    for (const until = this.answered + more; this.answered < until && !this.#isOver;) await after(20);
  }

  /** Resolves when an event was refused for now. */
  async untilRefused(): Promise<void> {
    for (const { refused } = this; this.refused === refused && !this.#isOver;) await after(20);
  }

  /** Resolves when `/readyz` of every replica has the status. */
  async untilReady(status: 200 | 503): Promise<void> {
    const untilMs = performance.now() + GIVE_UP_MS;
    for (const { url } of [...this.#replicas.values()].flat() as Replica[]) {
      for (;;) {
        const answer = await fetch(`${url}/readyz`);
        const text = await answer.text();
        if (answer.status === status) break;
        if (performance.now() > untilMs) throw new Error(`${url}/readyz is ${answer.status}: ${text}`);
        await after(20);
      }
    }
  }

  /**
   * Rejects with what is lost, doubled, out of order or missing in the documents. `mayLose`: events may be lost, as by
   * a failover to an asynchronous standby.
   */
  async verify({ mayLose = false } = {}): Promise<void> {
    const [log, head] = await this.#readLog(mayLose);
    const documents = await this.#readDocuments(head);
    const wrong = [...log].find(([id, event]) => !isDeepStrictEqual(documents.get(id), event));
    if (wrong !== undefined)
      throw new Error(`the document of ${wrong[0]} is ${JSON.stringify(documents.get(wrong[0]))}`);
    if (documents.size !== log.size) throw new Error(`there are ${documents.size} documents of ${log.size} events`);
  }

  async end(): Promise<void> {
    this.#isOver = true;
    const processes = [...this.#replicas.values()].flat().flatMap((replica) => replica?.process ?? []);
    for (const process of processes) process.kill('SIGKILL');
    await Promise.all(processes.map(({ exited }) => exited));
    rmSync(this.#folder, { recursive: true, force: true });
  }

  async #launch(service: ServiceName, n: number): Promise<void> {
    const process = new ServiceProcess(service, {
      TIDEMARK_STORE: 'postgres',
      DATABASE_URL: this.#options.databaseUrl,
      TIDEMARK_DATA: path.join(this.#folder, 'none'),
      [ADDRESS[service]]: '127.0.0.1:0',
    });
    const { url } = await process.listening();
    const replicas = this.#replicas.get(service) ?? [];
    replicas[n] = { process, url };
    this.#replicas.set(service, replicas);
  }

  /** Kills replicas at random, one after the other, and starts each again. */
  async kill(times: number): Promise<void> {
    for (let kill = 0; kill < times; kill++) {
      await after(50 + this.#below(400));
      const service = SERVICES[this.#below(SERVICES.length)] as ServiceName;
      const n = this.#below(REPLICAS);
      const { process } = this.#replicas.get(service)![n] as Replica;
      process.kill('SIGKILL');
      await process.exited;
      await this.#launch(service, n);
    }
  }

  /** Posts one event after the other, each until it is answered. */
  async #produce(producer: number): Promise<void> {
    for (; !this.#isOver; this.#answered[producer]!++) await this.#post(`${producer}-${this.#answered[producer]}`);
  }

  async #post(id: string): Promise<void> {
    for (const startMs = performance.now(); performance.now() < startMs + GIVE_UP_MS; await after(20)) {
      const answer = await post(
        `${this.#urlOf('ingest')}/v1/ingest?table=events`,
        JSON.stringify({ event_id: id, note: `event ${id}` }),
      ).catch(() => null);
      // Who repeats an event is told so.
      if (answer?.status === 200) return void (await answer.text().catch(() => {}));
      if (answer?.status === 503) this.refused++;
      else if (answer !== null) throw new Error(`${id}: ${answer.status} ${await answer.text()}`);
    }
    throw new Error(`${id} was not answered within ${GIVE_UP_MS} ms`);
  }

  /** The events of the log by their ids, and the seq of the last. */
  async #readLog(mayLose: boolean): Promise<[Map<string, unknown>, bigint]> {
    const events = new Map<string, unknown>();
    const next = this.#answered.map(() => 0);
    const untilMs = performance.now() + GIVE_UP_MS;
    let since = 0n;
    while (next.some((n, producer) => n < this.#answered[producer]!)) {
      if (performance.now() > untilMs) throw new Error(`the log has ${next.join()} events of ${this.#answered.join()}`);
      const answer = await fetch(`${this.#urlOf('relay')}/streams/${STREAM}/ops?since=${since}&wait=5`);
      const page = decodePage(new Uint8Array(await answer.arrayBuffer()));
      since = page.next;
      for (const { value } of page.ops) {
        const event = JSON.parse(value ?? '') as { event_id: string };
        const [producer = NaN, count = NaN] = event.event_id.split('-').map(Number);
        const expected = next[producer]!;
        if (mayLose ? count < expected : count !== expected)
          throw new Error(`the log has ${event.event_id} where ${producer}-${expected} must be`);
        next[producer] = count + 1;
        events.set(event.event_id, event);
      }
    }
    return [events, since];
  }

  /** The documents by their ids, when the seq is folded. */
  async #readDocuments(seq: bigint): Promise<Map<string, unknown>> {
    const documents = new Map<string, unknown>();
    for (let after: string | null = ''; after !== null;) {
      const query = new URLSearchParams({ min_seq: String(seq), wait: '30', ...(after && { after }) });
      const answer = await fetch(`${this.#urlOf('fold-worker')}/v1/streams/${STREAM}/documents/events?${query}`);
      const text = await answer.text();
      if (answer.status !== 200) throw new Error(`documents: ${answer.status} ${text}`);
      const page = JSON.parse(text) as { documents: { id: string; fields: { body: unknown } }[]; next: string | null };
      for (const { id, fields } of page.documents) documents.set(id, fields.body);
      after = page.next;
    }
    return documents;
  }

  #urlOf(service: ServiceName): string {
    const replicas = this.#replicas.get(service) as Replica[];
    return (replicas[this.#below(REPLICAS)] as Replica).url;
  }

  #below(bound: number): number {
    return Math.floor(this.#options.random.fraction() * bound);
  }
}
