import { strict as assert } from 'node:assert';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import type { WrittenTotal } from '@tidemark/tables';
import type { Server } from '@tidemark/tools-services';
import { Pusher } from '../http/relay-client.ts';
import { withRollups } from '../measure/readme-total.ts';
import { nodeServer, ownServer } from '../peers/processes.ts';
import type { Build } from '../whole-path/systems.ts';

export type Store = 'sqlite' | 'postgres';

export interface QueriedCall {
  readonly customer: string;
  readonly time: string;
  readonly model?: string;
  readonly cents: number;
}

/** Calls in the order of their times. They are computed, so that they take no memory. */
export interface Calls {
  readonly count: number;
  at(nth: number): QueriedCall;
}

export const STREAM = '0.calls';
const PUSH_OPS = 1000;
const ADDRESSES = { relay: 'RELAY_ADDR', 'fold-worker': 'FOLD_ADDR' };

export const customerOf = (nth: number): string => `customer-${String(nth).padStart(5, '0')}`;

/** At each of the times, every customer makes the same number of calls. With `models`, each has another model. */
export function createCalls(times: readonly string[], customers: number, perTime: number, models = false): Calls {
  return {
    count: times.length * customers * perTime,
    at: (nth) => ({
      customer: customerOf(nth % customers),
      time: times[Math.floor(nth / (customers * perTime))]!,
      ...(models && { model: `model-${Math.floor(nth / customers) % perTime}` }),
      cents: (7919 * (nth % (customers * perTime))) % 4999,
    }),
  };
}

/** The times that follow `first` at this distance, beginning with it. */
export function listTimes(first: string, count: number, hoursApart: number): string[] {
  const timeAt = (nth: number): string => new Date(Date.parse(first) + nth * hoursApart * 3_600_000).toISOString();
  return Array.from({ length: count }, (_, nth) => timeAt(nth));
}

/** Built services, with a table `calls` that has one total `usage`, its rollups and no documents. */
export class Site {
  readonly folder = mkdtempSync(path.join(tmpdir(), 'tidemark-bench-'));
  /** Set once it is started, unless the store is SQLite. */
  postgres: Server | undefined;
  readonly #servers: Server[] = [];

  async start(store: Store, usage: WrittenTotal): Promise<void> {
    mkdirSync(path.join(this.folder, 'tables/0/tables'), { recursive: true });
    const table = { documents: false, totals: withRollups(usage) };
    writeFileSync(path.join(this.folder, 'tables/0/tables/calls.json'), JSON.stringify(table));
    if (store === 'sqlite') return;
    this.postgres = await ownServer('postgres');
    this.#servers.push(this.postgres);
  }

  async startService(build: Build, app: keyof typeof ADDRESSES): Promise<Server> {
    const server = await nodeServer(path.join(build.folder, 'dist/apps', app, 'main.js'), (port) => ({
      [ADDRESSES[app]]: `127.0.0.1:${port}`,
      TIDEMARK_TABLES_DIR: path.join(this.folder, 'tables'),
      TIDEMARK_DATA: path.join(this.folder, 'data'),
      ...(this.postgres && { TIDEMARK_STORE: 'postgres', DATABASE_URL: this.postgres.endpoint }),
    }));
    this.#servers.push(server);
    return server;
  }

  async stop(): Promise<void> {
    for (const server of this.#servers.toReversed()) await server.stop();
    rmSync(this.folder, { recursive: true });
  }
}

/** Pushes the calls to the relay as events, which is quicker than ingest, and waits until they are folded. */
export async function loadCalls(relay: Server, fold: Server, calls: Calls): Promise<void> {
  const pusher = new Pusher(relay.endpoint);
  const arrival = new Date().toISOString();
  for (let first = 0; first < calls.count; first += PUSH_OPS) {
    const length = Math.min(PUSH_OPS, calls.count - first);
    const ops = Array.from({ length }, (_, nth) => buildOp(calls.at(first + nth), first + nth, arrival));
    await pusher.push(STREAM, JSON.stringify({ ops }));
  }
  pusher.close();
  for (;;) {
    const response = await fetch(`${fold.endpoint}/v1/streams/${STREAM}/watermark?min_seq=${calls.count}&wait=55`);
    const text = await response.text();
    if (response.ok) return;
    assert.equal(response.status, 504, text);
  }
}

function buildOp({ cents, ...call }: QueriedCall, nth: number, arrival: string): object {
  const id = String(nth).padStart(9, '0');
  return {
    envelope_version: 1,
    op_id: id,
    lamport: nth + 1,
    site: 0,
    domain: 'event',
    target_kind: 'calls',
    target_id: id,
    field: 'body',
    op_type: 'set',
    value: JSON.stringify({ ...call, price: cents / 100 }),
    author: 'bench',
    wall_clock: arrival,
  };
}
