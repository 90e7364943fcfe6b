import { createInterface } from 'node:readline';
import { setTimeout as sleep } from 'node:timers/promises';
import { type ServiceOptions, connectFold, connectIngest, connectRelay, worldOf } from '@tidemark/libs-client';
import {
  FRONT,
  LoadLedger,
  Load,
  type Outside,
  addDemo,
  folded,
  frontFetch,
  intakeDone,
  readLog,
  readView,
} from '@tidemark/tools-compose-test/load';
import { Recorder, type Traffic } from './recorder.ts';
import { STREAM, StateReader } from './state-reader.ts';

/** What the client inside the cluster does when a line on its standard input says so, and what it answers. */
export interface CommandResults {
  /** Plays the demo of `npm start -- --demo`. */
  demo: { readonly code: number };
  /** Posts many events as fast as they are taken, and waits until they are folded. */
  measure: { readonly events: number; readonly seconds: number };
  /** Begins to post, push and read, and goes on. */
  start: { readonly ok: true };
  /** Begins to read the state of the projection too. */
  readStates: { readonly ok: true };
  /** The rules of the states that were read so far, and the number of those reads. */
  rules: { readonly rules: readonly number[]; readonly reads: number };
  /** Waits until every writer is answered, and every reader gets ops. Names those for whom it does not happen. */
  moves: { readonly stuck: readonly string[] };
  /** What happened since the last report, or since the start. */
  report: Traffic & { readonly accepted: number };
  /** Ends the load, waits until all is folded, and compares log, answers and views. */
  finish: Traffic & { readonly accepted: number; readonly violations: readonly string[] };
}

export type Demo = (urls: Readonly<Record<'relay' | 'ingest' | 'fold', string>>) => Promise<number>;

/** Begins the line of an answer; what the demo says stands between. */
export const RESULT_PREFIX = '@answer ';
/** Required with the preset postgres, and ignored with the others. */
export const AUTHORIZATION = 'Bearer token-of-the-cluster-test';
const DEMO_RECORDS = 1000;
/** A call gives up after it. */
const LONGEST_FAULT_MS = 300_000;
/** The time limit for a reader to reach the end of the log after the load. */
const CATCH_UP_MS_MAX = 120_000;
const MEASURED = { posters: 4, posts: 20, records: 250 };
/** Makes a record of 250 bytes. */
const TEXT = 'x'.repeat(190);
const PAUSE_MS = 100;
/**
 * `light`: the calls to DynamoDB for the usual load take both cores of a small node, and leave none for pods that
 * start.
 */
const PACES = { usual: { pauseMs: 100, batch: 5 }, light: { pauseMs: 200, batch: 2 } };

/** The clients, their load, and the readers that follow it. */
class Client {
  readonly #urls: Readonly<Record<'relay' | 'ingest' | 'fold', string>>;
  readonly #demo: Demo;
  readonly #recorder = new Recorder();
  readonly #ledger = new LoadLedger();
  readonly #stop = new AbortController();
  readonly #outside: Outside;
  readonly #load: Load;
  readonly #readers: Reader[] = [];
  readonly #states = new StateReader();
  readonly #statesEnd = new AbortController();
  #readingStates: Promise<void> = Promise.resolve();
  #running: Promise<unknown> = Promise.resolve();

  constructor(urls: Readonly<Record<'relay' | 'ingest' | 'fold', string>>, demo: Demo, pace: keyof typeof PACES) {
    this.#urls = urls;
    this.#demo = demo;
    const relay = this.#through(urls.relay);
    const clients = {
      relay: connectRelay(relay),
      ingest: connectIngest(this.#through(urls.ingest)),
      fold: connectFold(this.#through(urls.fold)),
    };
    const signal = this.#stop.signal;
    this.#outside = { clients, relayFetch: relay.fetch, signal };
    this.#load = new Load({ clients, ledger: this.#ledger, signal, count: Infinity, ...PACES[pace] });
  }

  #through(url: string): ServiceOptions {
    const world = worldOf(globalThis);
    const retry = { attemptsMax: Infinity, giveUpAfterMs: LONGEST_FAULT_MS };
    return { ...world, url: FRONT, fetch: frontFetch(() => [url], this.#recorder.around(world.fetch)), retry };
  }

  async demo(): Promise<CommandResults['demo']> {
    const code = await this.#demo(this.#urls);
    await addDemo(this.#outside, this.#ledger);
    return { code: this.#ledger.size === DEMO_RECORDS ? code : 1 };
  }

  async measure(): Promise<CommandResults['measure']> {
    const startedMs = performance.now();
    const { ingest } = this.#outside.clients;
    const posters = Array.from({ length: MEASURED.posters }, async (_, poster) => {
      for (let post = 0; post < MEASURED.posts; post++) {
        const record = (n: number) => JSON.stringify({ event_id: `measured-${poster}-${post}-${n}`, n, text: TEXT });
        const { error } = await ingest.post(Array.from({ length: MEASURED.records }, (_, n) => record(n)));
        if (error !== null) throw error;
      }
    });
    await Promise.all(posters);
    await intakeDone(this.#outside);
    await folded(this.#outside, this.#ledger);
    const seconds = (performance.now() - startedMs) / 1000;
    return { events: MEASURED.posters * MEASURED.posts * MEASURED.records, seconds };
  }

  start(): Promise<CommandResults['start']> {
    for (const stream of ['0.events', 'load.0'])
      for (const way of ['tail', 'events'] as const) this.#readers.push({ stream, way, opIds: [] });
    this.#recorder.report();
    this.#running = Promise.all([this.#load.run(), ...this.#readers.map((reader) => this.#follow(reader))]);
    this.#running.catch(() => {});
    return Promise.resolve({ ok: true });
  }

  readStates(): Promise<CommandResults['readStates']> {
    this.#readingStates = this.#states.run(this.#urls.fold, this.#recorder.around(fetch), this.#statesEnd.signal);
    return Promise.resolve({ ok: true });
  }

  rules(): Promise<CommandResults['rules']> {
    return Promise.resolve({ rules: this.#states.rules, reads: this.#states.count });
  }

  async #follow({ stream, way, opIds }: Reader): Promise<void> {
    const signal = this.#stop.signal;
    for await (const { ops } of this.#outside.clients.relay[way](stream, 0n, { signal }))
      for (const { opId } of ops) opIds.push(opId);
  }

  async moves(): Promise<CommandResults['moves']> {
    const counts = () => [
      ...this.#load.rounds.map((rounds, at) => [`writer ${at}`, rounds] as const),
      ...this.#readers.map(({ stream, way, opIds }) => [`${way} of ${stream}`, opIds.length] as const),
    ];
    const before = new Map<string, number>(counts());
    const stuck = () => counts().flatMap(([who, count]) => (count === before.get(who) ? [who] : []));
    const late = AbortSignal.timeout(CATCH_UP_MS_MAX);
    while (stuck().length > 0 && !late.aborted && !this.#load.ended) await sleep(PAUSE_MS);
    return { stuck: stuck() };
  }

  report(): Promise<CommandResults['report']> {
    return Promise.resolve({ ...this.#recorder.report(), accepted: this.#load.accepted });
  }

  async finish(): Promise<CommandResults['finish']> {
    this.#load.enough();
    await Promise.race([this.#running, this.#load.reached(Infinity)]);
    await intakeDone(this.#outside);
    await folded(this.#outside, this.#ledger);
    this.#statesEnd.abort();
    await this.#readingStates;
    const violations = [...this.#load.problems];
    for (const stream of this.#ledger.streams) {
      const log = await readLog(this.#outside, stream);
      violations.push(...this.#ledger.violations(stream, log, await readView(this.#outside, stream)));
      if (stream === STREAM) violations.push(...this.#states.findViolations(log.map(({ targetId }) => targetId)));
      for (const reader of this.#readers.filter((one) => one.stream === stream))
        violations.push(...(await astray(reader, log)));
    }
    const traffic = this.#recorder.report();
    this.#stop.abort();
    await this.#running;
    return { ...traffic, accepted: this.#load.accepted, violations };
  }
}

/** Follows a stream from its begin, in one of the two ways. */
interface Reader {
  readonly stream: string;
  readonly way: 'tail' | 'events';
  readonly opIds: string[];
}

async function astray({ stream, way, opIds }: Reader, log: readonly { readonly opId: string }[]): Promise<string[]> {
  const late = AbortSignal.timeout(CATCH_UP_MS_MAX);
  while (opIds.length < log.length && !late.aborted) await sleep(PAUSE_MS);
  const at = opIds.findIndex((opId, place) => log[place]?.opId !== opId);
  if (at >= 0) return [`${stream}: ${way} read ${opIds[at]} where the log has ${log[at]?.opId}`];
  return opIds.length < log.length ? [`${stream}: ${way} stopped after ${opIds.length} of ${log.length} ops`] : [];
}

/** Resolves when standard input ends. */
export async function serveClient(demo: Demo): Promise<void> {
  const { RELAY_URL: relay = '', INGEST_URL: ingest = '', FOLD_URL: fold = '', PACE } = process.env;
  const send = globalThis.fetch;
  // The demo takes no token.
  globalThis.fetch = (input, init) =>
    send(input, { ...init, headers: [...new Headers(init?.headers), ['authorization', AUTHORIZATION]] });
  const client = new Client({ relay, ingest, fold }, demo, PACE === 'light' ? PACE : 'usual');
  for await (const line of createInterface({ input: process.stdin }))
    process.stdout.write(`\n${RESULT_PREFIX}${JSON.stringify(await client[line as keyof CommandResults]())}\n`);
}
