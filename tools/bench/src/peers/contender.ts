import { strict as assert } from 'node:assert';
import { once } from 'node:events';
import { type AddressInfo, connect, createServer } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { median } from '../measure/median.ts';
import { countSyncs, threadTimes } from './processes.ts';
import {
  type Damage,
  damageOf,
  type Event,
  eventOf,
  type SharedClient,
  type System,
  type SystemServer,
  type Writer,
} from './system.ts';

/**
 * Each writer has its own stream and, except in SHARED, connection. It sends its next request when the last one is
 * answered.
 */
export interface Job {
  readonly title: string;
  readonly writers: number;
  /** In one request. */
  readonly events: number;
  /**
   * The number of events after which V8 has compiled servers and clients for the job, or 0 if another job does that.
   */
  readonly warmUp: number;
}

export const ALONE: Job = { title: '1 writer', writers: 1, events: 1, warmUp: 0 };
export const SINGLES: Job = { title: '64 writers', writers: 64, events: 1, warmUp: 30_000 };
export const SHARED: Job = { ...SINGLES, title: '64 writers, one client' };
export const BATCHES: Job = { title: '4 writers, batches of 256', writers: 4, events: 256, warmUp: 100_000 };
export const READ: Job = { title: '1 reader', writers: 0, events: 5120, warmUp: 0 };

/** Events a second, and microseconds of processor time for each. */
interface Sample {
  readonly rate: number;
  readonly serversUs: number;
  /** The part of `serversUs` in the main threads of the processes that were started. */
  readonly mainUs: number;
  readonly clientUs: number;
}

/** A turn ends early after this many events, so that the full read stays short. */
const TURN_EVENTS_MAX = 20_000;
const RECOVERY_MS_MAX = 90_000;

/** A system with its writers, and what was measured. */
export class Contender {
  readonly name: string;
  readonly system: System;
  /** One for each writer, and the last one for the reader. */
  readonly #streams: readonly Stream[];
  readonly #samples = new Map<Job, Sample[]>();
  #shared: SharedClient | undefined;

  constructor(name: string, system: System) {
    this.name = name;
    this.system = system;
    this.#streams = Array.from({ length: SINGLES.writers + 1 }, (_, id) => new Stream(system, id));
  }

  get acknowledged(): number {
    return this.#streams.reduce((sum, stream) => sum + stream.acknowledged, 0);
  }

  get stores(): boolean {
    return this.system.read !== undefined || this.system.drain !== undefined;
  }

  /** Returns the samples of the counted rounds. */
  samples(job: Job, of: keyof Sample = 'rate'): number[] {
    return (this.#samples.get(job) ?? []).slice(1).map((sample) => sample[of]);
  }

  /** NaN for a job that it cannot do. */
  median(job: Job, of: keyof Sample = 'rate'): number {
    return median(this.samples(job, of));
  }

  async connect(): Promise<void> {
    await Promise.all(this.#streams.map((stream) => stream.connect()));
    // A server soon closes a connection that has never sent a request.
    await Promise.all(this.#streams.slice(0, -1).map((stream) => stream.append(1)));
    const forReader = this.#streams.at(-1) as Stream;
    while (forReader.acknowledged < READ.events) await forReader.append(BATCHES.events);
  }

  /** A turn lasts until it has sent `eventsMin`, also if its time is over. */
  async turn(job: Job, ms: number, eventsMin = 0): Promise<void> {
    if (job === SHARED && (this.#shared ??= await this.system.share?.()) === undefined) return;
    if (job !== READ) return this.#measure(job, () => this.#write(job, ms, eventsMin));
    const { read } = this.system;
    if (read === undefined) return;
    const stream = this.#streams.at(-1) as Stream;
    await this.#measure(job, async () => {
      let events = 0;
      for (const endMs = performance.now() + ms / 2; events === 0 || performance.now() < endMs; events += READ.events)
        assert.equal((await read(stream.id)).length, READ.events);
      return events;
    });
  }

  /** In a turn of its own, because strace slows a server down. NaN if strace cannot be used. */
  async syncsPerEvent(job: Job, ms: number): Promise<number> {
    const before = this.acknowledged;
    const syncs = await countSyncs(this.system.servers, () => this.#write(job, ms));
    if (typeof syncs === 'number') return syncs / (this.acknowledged - before);
    console.log(`Syncs of ${this.name} were not counted: ${syncs}`);
    return NaN;
  }

  /**
   * While all writers write, every tenth loses its connection `cuts` times, and retries. Then the servers are killed
   * under load and started again, each writer retries its unanswered request, and everything is read.
   */
  async survive(cuts: number): Promise<Damage> {
    console.error(`cutting connections of ${this.name}, killing it, reading everything`);
    const { servers, read, drain } = this.system;
    const writers = this.#streams.slice(0, SINGLES.writers);
    let isKilled = false;
    const cutting = writers.map(async (stream) => {
      for (let cut = 0; stream.id % 10 === 0 && cut < cuts; cut++) await stream.appendWithCut();
    });
    const writing = writers.map(async (stream) => {
      await cutting[stream.id];
      while (!isKilled) await stream.append(1).catch((error: Error) => assert.ok(isKilled, error));
    });
    const killing = Promise.all(cutting).then(() => {
      isKilled = true;
      return Promise.all(servers.map((server) => server.crash()));
    });
    // Awaited together, because a writer may fail before the kill.
    await Promise.all([killing, ...writing]);
    for (const server of servers) await server.restart();
    await Promise.all(writers.map((stream) => stream.retry()));
    const events: Event[][] = [(await drain?.()) ?? []];
    for (const { id } of this.#streams) events.push((await read?.(id)) ?? []);
    return damageOf(
      this.#streams.map((stream) => stream.acknowledged),
      events.flat(),
    );
  }

  /** Also ends the writers of a step that has failed. */
  async disconnect(): Promise<void> {
    await Promise.all(this.#streams.map((stream) => stream.end()));
    await this.#shared?.close();
  }

  async #write(job: Job, ms: number, eventsMin = 0): Promise<number> {
    const { writers, events } = job;
    const endMs = performance.now() + ms;
    let sent = 0;
    const write = async (stream: Stream) => {
      const writer = job === SHARED ? this.#shared?.writerOf(stream.id) : undefined;
      while (sent === 0 || sent < eventsMin || (performance.now() < endMs && sent < TURN_EVENTS_MAX)) {
        sent += events;
        await stream.append(events, writer);
      }
    };
    await Promise.all(this.#streams.slice(0, writers).map(write));
    return sent;
  }

  async #measure(job: Job, work: () => Promise<number>): Promise<void> {
    const { servers } = this.system;
    const [before, usage, startMs] = [threadTimes(servers), process.cpuUsage(), performance.now()];
    const events = await work();
    const [ms, { user, system }] = [performance.now() - startMs, process.cpuUsage(usage)];
    const sample = { rate: (1000 * events) / ms, serversUs: 0, mainUs: 0, clientUs: (user + system) / events };
    for (const [thread, total] of threadTimes(servers)) {
      const us = Math.max(0, total - (before.get(thread) ?? 0)) / events;
      sample.serversUs += us;
      if (servers.some(({ pid }) => pid === thread)) sample.mainUs += us;
    }
    this.#samples.set(job, [...(this.#samples.get(job) ?? []), sample]);
  }
}

/** The writer of one stream. */
class Stream {
  readonly id: number;
  acknowledged = 0;
  readonly #system: System;
  readonly #endpoint: string;
  #writer: Writer | undefined;
  #batches = 0;
  #isEnded = false;

  constructor(system: System, id: number) {
    this.id = id;
    this.#system = system;
    this.#endpoint = (system.servers.at(-1) as SystemServer).endpoint;
  }

  async connect(endpoint = this.#endpoint): Promise<void> {
    await this.#close();
    assert.ok(!this.#isEnded, 'the writer has ended');
    this.#writer = await this.#system.connect(endpoint, this.id);
  }

  /** After a failure the next call sends the same events. */
  async append(count: number, writer: Pick<Writer, 'append'> = this.#writer as Writer): Promise<void> {
    assert.ok(!this.#isEnded, 'the writer has ended');
    const events: Event[] = [];
    for (let n = 0; n < count; n++) events.push(eventOf(this.id, this.acknowledged + n));
    await writer.append({ nth: this.#batches, events });
    this.#batches++;
    this.acknowledged += count;
  }

  /**
   * Through a proxy that cuts the connection instead of passing on the answer, so the retry is certainly a duplicate.
   */
  async appendWithCut(): Promise<void> {
    const url = new URL(this.#endpoint);
    const { port, hostname } = url;
    let isSent = false;
    const proxy = createServer({ noDelay: true }, (client) => {
      const server = connect({ port: Number(port), host: hostname, noDelay: true });
      const cut = () => [client, server].forEach((socket) => socket.destroy());
      for (const socket of [client, server]) socket.on('error', cut).on('close', cut);
      client.on('data', (chunk) => (isSent ||= chunk.includes(this.#system.lastMessage ?? 'event_id'))).pipe(server);
      server.on('data', (chunk) => (isSent ? cut() : client.write(chunk)));
    });
    await once(proxy.listen(0, '127.0.0.1'), 'listening');
    url.port = String((proxy.address() as AddressInfo).port);
    await this.connect(url.href.replace(/\/$/, ''));
    await assert.rejects(this.append(1), () => isSent);
    proxy.close();
    await this.retry();
  }

  async retry(): Promise<void> {
    for (const endMs = performance.now() + RECOVERY_MS_MAX; ; await sleep(250)) {
      try {
        await this.connect();
        return await this.append(1);
      } catch (error) {
        if (this.#isEnded || performance.now() > endMs) throw error;
      }
    }
  }

  async end(): Promise<void> {
    this.#isEnded = true;
    await this.#close();
  }

  async #close(): Promise<void> {
    await this.#writer?.close();
    this.#writer = undefined;
  }
}
