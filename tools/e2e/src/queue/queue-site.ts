import path from 'node:path';
import { connect } from 'nats';
import { Fixture } from '../testing/fixture.ts';
import { ask } from '../testing/http.ts';
import type { ServiceName } from '../testing/launcher.ts';
import { type Said, operatorCommand } from '../testing/operator-command.ts';

export const withIds = (name: string, count: number): object[] =>
  Array.from({ length: count }, (_, n) => ({ event_id: `${name}-${n}`, meter: 'm' }));
export const withoutIds = (name: string, count: number): object[] =>
  Array.from({ length: count }, (_, n) => ({ text: `${name}-${n}`, meter: 'm' }));

/** The three services with the table `usage` and its total, for tests that damage the queue. */
export class QueueSite extends Fixture {
  readonly prefix: string = path.basename(this.folder).toLowerCase();

  constructor(env: NodeJS.ProcessEnv = {}) {
    super();
    const folders = { TIDEMARK_DATA: this.folder, TIDEMARK_TABLES_DIR: this.path('tables') };
    const nats = env['NATS_URL'] && { TIDEMARK_BROKER: 'nats', TIDEMARK_NATS_PREFIX: this.prefix };
    Object.assign(this.env, folders, nats, env);
    this.addTenant('0');
  }

  addTenant(tenant: string): void {
    this.saveTable('usage', { revision: 1, totals: { all: { by: ['meter'] } } }, tenant);
  }

  /** Starts the services in this order. */
  async start(...names: ServiceName[]): Promise<void> {
    for (const name of names) await this.launchOnNewPort(name);
  }

  async post(records: readonly object[], tenant = '0'): Promise<object> {
    const headers = { 'content-type': 'application/json', 'x-tenant-id': tenant };
    const request = { method: 'POST', headers, body: JSON.stringify(records) };
    const response = await fetch(`${this.urls.ingest}/v1/ingest?table=usage`, request);
    return { status: response.status, ...((await response.json()) as object) };
  }

  /** The records in the log, once the queue is drained. */
  async stored(): Promise<object[]> {
    expect(await ask(`${this.urls.relay}/v1/intake?wait=50`)).toEqual({ pending: 0 });
    const { ops } = await ask<{ ops: { value: string }[] }>(`${this.urls.relay}/streams/0.usage/ops`);
    return ops.map(({ value }) => JSON.parse(value) as object);
  }

  /** The count of the total, once the log is folded. */
  async counted(): Promise<number> {
    const { next } = await ask<{ next: number }>(`${this.urls.relay}/streams/0.usage/ops`);
    const url = `${this.urls.fold}/v1/streams/0.usage/documents/all?min_seq=${next}&wait=50`;
    const { documents } = await ask<{ documents: { fields: { body: { count: number } } }[] }>(url);
    return documents[0]?.fields.body.count ?? 0;
  }

  /** The warnings of ingest, without the one about the version of the test's server. */
  async warnings(): Promise<string[]> {
    const { warnings = [] } = (await (await fetch(`${this.urls.ingest}/readyz`)).json()) as { warnings?: string[] };
    return warnings.filter((warning) => !warning.startsWith('nats-server '));
  }

  /** Runs a command. All three services must be running. */
  tidemark(...args: string[]): Promise<Said> {
    return operatorCommand('tidemark', { ...process.env, ...this.env })(...args);
  }

  /** Calls the JetStream API as an operator. QUEUE stands for the stream of tenant 0. */
  async natsApi(subject: string, body?: object): Promise<object> {
    const connection = await connect({ servers: this.env['NATS_URL']! });
    const full = `$JS.API.${subject.replace('QUEUE', `${this.prefix}_INGEST_0`)}`;
    return (
      await connection
        .request(full, body ? JSON.stringify(body) : '', { timeout: 30_000 })
        .finally(() => connection.close())
    ).json();
  }
}

export const LOSS = /the queue of tenant 0 was replaced, purged or rolled back .* send them again/;

/** Three events are in the log and four in the queue when `lose` runs. It must return with a running ingest. */
export async function expectRepeatsAfter(site: QueueSite, lose: () => Promise<unknown>): Promise<void> {
  const all = [...withIds('stored', 3), ...withIds('lost', 4)];
  await site.start('ingest', 'relay');
  await site.post(all.slice(0, 3));
  expect(await site.stored()).toHaveLength(3);
  await site.stop(['relay']);
  expect(await site.post(all)).toMatchObject({ status: 200, duplicates: 3 });
  expect(await site.warnings()).toEqual([]);
  await lose();
  expect(await site.post(all)).toMatchObject({ status: 200, duplicates: 0 });
  await site.stop(['ingest']);
  await site.start('ingest', 'relay');
  expect(await site.post(all)).toMatchObject({ status: 200, duplicates: 7 });
  expect(await site.stored()).toEqual(all);
  expect(await site.warnings()).toEqual([expect.stringMatching(LOSS)]);
}

/** `snapshot` copies the queue, and returns the function that puts the copy back. */
export async function expectNewEventsAfter(
  site: QueueSite,
  snapshot: () => Promise<() => Promise<void>>,
): Promise<void> {
  const [before, after] = [withoutIds('before', 4), withoutIds('after', 6)];
  await site.start('ingest', 'relay', 'fold-worker');
  const goBack = await snapshot();
  await site.post(before);
  expect(await site.stored()).toHaveLength(4);
  await goBack();
  expect(await site.post(after)).toMatchObject({ status: 200, succeeded: 6 });
  expect(await site.stored()).toEqual(expect.arrayContaining([...before, ...after]));
  expect(await site.counted()).toBe(10);
}

/** Like `expectNewEventsAfter`, but the queue is copied and put back while no service runs, and loses events. */
export async function expectRepeatsAfterCopy(
  site: QueueSite,
  snapshot: () => Promise<() => Promise<unknown>>,
): Promise<void> {
  await site.start('ingest');
  await site.stop(['ingest']);
  const goBack = await snapshot();
  await expectRepeatsAfter(site, async () => {
    await site.stop(['ingest']);
    await goBack();
    await site.start('ingest');
  });
}

/** `deleteConsumer` runs after an erasure, while the relay is stopped. */
export async function expectErasedAfter(site: QueueSite, deleteConsumer: () => Promise<unknown>): Promise<void> {
  await site.start('ingest', 'relay', 'fold-worker');
  await site.post(withIds('erased', 5));
  expect(await site.tidemark('erase', 'usage', '--yes')).toMatchObject({ code: 0 });
  await site.stop(['relay']);
  await deleteConsumer();
  await site.start('relay');
  await site.post(withIds('later', 1));
  expect([await site.stored(), await site.counted()]).toEqual([withIds('later', 1), 1]);
}
