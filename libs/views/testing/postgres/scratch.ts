import { ScratchSchema, closeAfterTest } from '@tidemark/driver/postgres/testing';
import pg from 'pg';
import type { RegisterChange, Views } from '../../port.ts';
import { type PostgresViewsOptions, connectPostgresViews } from '../../postgres/index.ts';

/** A separate schema of a server for tests, with everything that was opened on it. */
export class Scratch {
  readonly #schema: ScratchSchema;
  #hasTables = false;
  #opened: { close(): Promise<void> }[] = [];
  #clients: pg.Client[] = [];

  private constructor(schema: ScratchSchema) {
    this.#schema = schema;
  }

  static async make(endpoint: string): Promise<Scratch> {
    return new Scratch(await ScratchSchema.make(endpoint));
  }

  get name(): string {
    return this.#schema.name;
  }

  get url(): string {
    return this.#schema.url;
  }

  async open(options: Partial<PostgresViewsOptions> = {}): Promise<Views> {
    const views = closeAfterTest(await connectPostgresViews({ url: this.url, poolMax: 4, warn: () => {}, ...options }));
    this.#opened.push(views);
    return views;
  }

  /** A connection without the adapter. */
  async client(): Promise<pg.Client> {
    const client = new pg.Client({ connectionString: this.url });
    client.on('error', () => {});
    await client.connect();
    this.#clients.push(client);
    return client;
  }

  /** Each row as its cells, joined by spaces. */
  async look(sql: string): Promise<string[]> {
    const client = await this.client();
    const { rows } = await client.query({ text: sql, rowMode: 'array' });
    return rows.map((cells: unknown[]) => cells.join(' '));
  }

  /** Closes everything and deletes all rows. */
  async empty(): Promise<void> {
    await this.closeAll();
    if (!this.#hasTables) await (await this.open()).close();
    this.#hasTables = true;
    await this.#schema.query('DELETE FROM view_cells; DELETE FROM view_marks; DELETE FROM view_parked');
  }

  async closeAll(): Promise<void> {
    const [opened, clients] = [this.#opened, this.#clients];
    [this.#opened, this.#clients] = [[], []];
    await Promise.all([...opened.map((views) => views.close()), ...clients.map((client) => client.end())]);
  }

  async remove(): Promise<void> {
    await this.closeAll();
    await this.#schema.remove();
  }
}

export const STREAM = '0.events';

export function change(id: string, lamport: number, overrides: Partial<RegisterChange> = {}): RegisterChange {
  const version = { rank: 0n, lamport: BigInt(lamport), site: 0n, seq: BigInt(lamport) };
  const cell = { kind: 'events', id, field: 'body', shape: 'register', member: '' } as const;
  return { effect: 'register', ...cell, value: String(lamport), rule: 'higher', version, ...overrides };
}

export async function bodyOf(views: Views, id: string): Promise<string | undefined> {
  return (await views.document(STREAM, 'events', id))?.fields.get('body')?.members.get('')?.value;
}
