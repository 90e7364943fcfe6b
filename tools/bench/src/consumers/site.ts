import { strict as assert } from 'node:assert';
import { randomUUID } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import path from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Server } from '@tidemark/tools-services';
import { encodePush } from '@tidemark/wire';
import pg from 'pg';
import { Pusher } from '../http/relay-client.ts';
import { IdleProcess } from '../idle/idle-process.ts';
import { median } from '../measure/median.ts';
import { ownServer } from '../peers/processes.ts';
import { freshOps } from '../postgres/writers.ts';

export interface Finding {
  readonly what: string;
  readonly value: number;
  /** The measurements behind the value. */
  readonly from: string;
}

export type Part = (quick: boolean) => Promise<Finding[]>;

export const STORES = ['SQLite', 'Postgres'] as const;
export type Store = (typeof STORES)[number];

let postgres: Server | undefined;

export const stopPostgres = async (): Promise<void> => void (await postgres?.stop());

/** The settings of a relay on an empty log. */
export async function settingsOf(store: Store): Promise<NodeJS.ProcessEnv> {
  if (store === 'SQLite') return { RELAY_STORE: 'sqlite' };
  postgres ??= await ownServer('postgres');
  const url = new URL(postgres.endpoint);
  const name = `bench_${randomUUID().replaceAll('-', '')}`;
  const client = new pg.Client({ connectionString: url.href });
  await client.connect();
  await client.query(`CREATE DATABASE ${name}`).finally(() => client.end());
  url.pathname = `/${name}`;
  return { RELAY_STORE: 'postgres', DATABASE_URL: url.href };
}

export interface WebhookEntry {
  readonly name: string;
  readonly stream: string;
  readonly url: string;
  readonly payload?: string;
  readonly where?: object;
}

export interface Status {
  readonly cursor: number;
  readonly holder: object | null;
}

/** Runs the work beside a relay process whose webhooks begin at 0, and stops it afterwards. */
export async function withSite<T>(
  settings: NodeJS.ProcessEnv,
  webhooks: readonly WebhookEntry[],
  work: (site: Site) => Promise<T>,
): Promise<T> {
  const folder = mkdtempSync(path.join(tmpdir(), 'tidemark-bench-'));
  const file = path.join(folder, 'webhooks.json');
  writeFileSync(path.join(folder, 'secret'), `whsec_${Buffer.alloc(32, 1).toString('base64')}\n`);
  writeFileSync(
    file,
    JSON.stringify({ webhooks: webhooks.map((one) => ({ ...one, secret_file: 'secret', from: 0 })) }),
  );
  const relay = await IdleProcess.relay({ ...settings, ...(webhooks.length > 0 && { RELAY_WEBHOOKS_FILE: file }) });
  try {
    return await work(new Site(relay, folder));
  } finally {
    await relay.stop();
    rmSync(folder, { recursive: true });
  }
}

export class Site {
  readonly relay: IdleProcess;
  readonly folder: string;

  constructor(relay: IdleProcess, folder: string) {
    this.folder = folder;
    this.relay = relay;
  }

  /** Returns the ids of the ops, in their order. `value` is the size of each value, or makes it. */
  async fill(
    stream: string,
    count: number,
    value: number | ((id: string, at: number) => string) = 60,
  ): Promise<string[]> {
    const valueOf = typeof value === 'number' ? () => 'v'.repeat(value) : value;
    const pusher = new Pusher(this.relay.url);
    const ids: string[] = [];
    while (ids.length < count) {
      const ops = freshOps(Math.min(500, count - ids.length)).map((op, at) => ({
        ...op,
        value: valueOf(op.opId, ids.length + at),
      }));
      await pusher.push(stream, encodePush(ops));
      ids.push(...ops.map(({ opId }) => opId));
    }
    pusher.close();
    return ids;
  }

  /** `route` follows the consumer's own. */
  async ask(method: string, stream: string, name: string, route = '', body?: object): Promise<Status> {
    const sent = body && { body: JSON.stringify(body), headers: { 'content-type': 'application/json' } };
    const answer = await fetch(`${this.relay.url}/v1/streams/${stream}/consumers/${name}${route}`, { method, ...sent });
    const text = await answer.text();
    assert.ok(answer.ok, `${method} ${name}${route}: ${answer.status} ${text}`);
    return JSON.parse(text) as Status;
  }

  /** Until the row of a consumer is as wanted. */
  until(stream: string, name: string, isWanted: (status: Status) => boolean): Promise<void> {
    return until(`${name} of ${stream}`, async () => isWanted(await this.ask('GET', stream, name)));
  }
}

export async function until(what: string, isReached: () => boolean | Promise<boolean>): Promise<void> {
  for (const endMs = performance.now() + 60_000; !(await isReached()); await sleep(20))
    assert.ok(performance.now() < endMs, `waited a minute for ${what}`);
}

export interface Compared {
  /** The median over the rounds of the time of the work, divided by that of its yardstick. */
  readonly ratio: number;
  readonly workMs: number;
  readonly yardstickMs: number;
}

/** Each returns how long it took. They take turns to go first, and the first round only warms up. */
export async function inTurns(
  rounds: number,
  work: () => Promise<number>,
  yardstick: () => Promise<number>,
): Promise<Compared> {
  const pairs: [work: number, yardstick: number][] = [];
  for (let round = 0; round <= rounds; round++) {
    const early = round % 2 === 1 ? await yardstick() : null;
    pairs.push([await work(), early ?? (await yardstick())]);
  }
  pairs.shift();
  return {
    ratio: median(pairs.map(([ms, of]) => ms / of)),
    workMs: median(pairs.map(([ms]) => ms)),
    yardstickMs: median(pairs.map(([, ms]) => ms)),
  };
}

export async function timed(work: () => Promise<unknown>): Promise<number> {
  const startedMs = performance.now();
  await work();
  return performance.now() - startedMs;
}
