import { strict as assert } from 'node:assert';
import { setTimeout as sleep } from 'node:timers/promises';
import { Connection } from '../http/connection.ts';
import { median } from '../measure/median.ts';
import { figure, printMarkdown } from '../measure/report.ts';
import type { Body } from './events.ts';
import type { System } from './systems.ts';
import { added, diskBytesOf, keptBytesOf, NO_USAGE, peakBytesOf, type Usage, usageOf } from './usage.ts';

/** Each writer has a connection, and waits for each answer. */
export interface Load {
  readonly writers: number;
  /** Events in a request. */
  readonly batch: number;
  /** Added to the size of each event. */
  readonly bytes?: number;
}

/** Checkpoints and compactions may outlast a turn, and must not slow the next system. */
const SETTLE_MS = 200;

/** What a number of events cost a system, from the first POST until nothing was left to do. */
export class Cost {
  readonly system: System;
  events = 0;
  /** Events a second in each turn. */
  readonly rates: number[] = [];
  readonly usage = new Map<string, Usage>();

  constructor(system: System) {
    this.system = system;
  }

  get rate(): number {
    return median(this.rates);
  }

  /** For one event, in all servers. */
  get processorUs(): number {
    return [...this.usage.values()].reduce((sum, one) => sum + one.processorUs, 0) / this.events;
  }

  /** The median of the turns' ratios. */
  rateOver(other: Cost): number {
    return median(this.rates.map((rate, turn) => rate / other.rates[turn]!));
  }

  /** Sends so many events more, and adds what they cost. */
  async addTurn(load: Load, events: number): Promise<void> {
    const { system } = this;
    const bodies = bodiesOf(system, load, events);
    this.#addUsage(-1);
    const startMs = performance.now();
    await post(system, bodies);
    await system.finish();
    const ms = performance.now() - startMs;
    this.rates.push((1000 * events) / ms);
    this.events += events;
    await sleep(SETTLE_MS);
    this.#addUsage(1);
    console.error(`${system.name} has ${figure(system.events.count)} events: ${figure((1000 * events) / ms)} a second`);
  }

  #addUsage(factor: number): void {
    for (const [name, server] of this.system.servers)
      this.usage.set(name, added(this.usage.get(name) ?? NO_USAGE, usageOf(server), factor));
  }
}

/** The systems take turns until each has got `events` more. The order alternates, so that it favours none. */
export async function inTurns(systems: readonly System[], load: Load, events: number, turn: number): Promise<Cost[]> {
  const costs = systems.map((system) => new Cost(system));
  for (let left = events, order = costs; left > 0; left -= turn, order = order.toReversed())
    for (const cost of order) await cost.addTurn(load, Math.min(left, turn));
  return costs;
}

/** The requests of each writer. */
export function bodiesOf(system: System, { writers, batch, bytes }: Load, events: number): Body[][] {
  const bodies = Array.from({ length: writers }, (): Body[] => []);
  for (let at = 0; at * batch < events; at++)
    bodies[at % writers]!.push(system.events.body(at % writers, Math.min(batch, events - at * batch), bytes));
  return bodies;
}

export async function post(system: System, bodies: readonly (readonly Body[])[]): Promise<void> {
  const write = async (own: readonly Body[]) => {
    const connection = await Connection.open(system.endpoint);
    for (const body of own) await postBody(system, connection, body);
    connection.close();
  };
  await Promise.all(bodies.map(write));
}

/** Returns the tenant that got the body. Throws unless all its events are stored. */
export async function postBody(system: System, connection: Connection, { text, events }: Body): Promise<number> {
  const type = events === 1 ? 'application/json' : 'application/x-ndjson';
  const tenant = system.tenants.assign(events);
  const { status, body } = await connection.post('/v1/ingest?table=events', text, type, `x-tenant-id: ${tenant}\r\n`);
  const isStored = status === 200 && body.includes(events === 1 ? '"ok":true' : `"succeeded":${events}`);
  if (!isStored) assert.fail(`${system.name} answered ${status}: ${body.toString().slice(0, 500)}`);
  return tenant;
}

/** For all events that the system has. */
export async function keptBytes({ servers }: System): Promise<number> {
  return (await Promise.all([...servers.values()].map(keptBytesOf))).reduce((sum, bytes) => sum + bytes);
}

/** A row for each system, and below it one for each of its servers. Disk and memory are those of this moment. */
export function printCosts(title: string, costs: readonly Cost[], kept: readonly number[]): void {
  const rows = costs.flatMap(({ system, events, rate, usage }, nth) => {
    const each = ({ processorUs, kernelUs, writtenBytes }: Usage) =>
      [processorUs, kernelUs, writtenBytes / 1000].map((total) => figure(total / events));
    const all = [...usage.values()].reduce((sum, one) => added(sum, one));
    const diskBytes = [...system.servers.values()].reduce((sum, server) => sum + diskBytesOf(server), 0);
    const ofServers = [...system.servers].map(([name, server]) => {
      const peak = name === 'Postgres' ? '' : figure(peakBytesOf(server) / 2 ** 20);
      return [`- ${name}`, '', ...each(usage.get(name)!), '', '', peak];
    });
    return [
      [system.name, figure(rate), ...each(all), figure(kept[nth]! / system.events.count), figure(diskBytes / 1e6), ''],
      ...ofServers,
    ];
  });
  const head = [
    'Events a second',
    'Processor, µs',
    'Of it kernel',
    'Written, KB',
    'Kept, bytes',
    'Disk, MB',
    'Peak memory, MiB',
  ];
  printMarkdown([title, ...head], rows);
}
