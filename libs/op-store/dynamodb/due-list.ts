import { hash } from 'node:crypto';
import type { DueList } from '../lifetime.ts';
import { keyOf, LOG, OLDER_PROBE } from './items.ts';
import type { OpsTable } from './ops-table.ts';
import { SCAN_ITEMS, streamsOf } from './streams.ts';
import type { LogState } from './timelines.ts';

/** Further streams wait for the next scan. */
const WRITTEN_MAX = 100_000;

export class DynamoDueList implements DueList {
  readonly #table: OpsTable;
  readonly #log: LogState;
  /** Null if nobody asks for the written streams. */
  #written: Set<string> | null = null;

  constructor(table: OpsTable, log: LogState) {
    this.#table = table;
    this.#log = log;
  }

  wrote(stream: string): void {
    if (this.#written !== null && this.#written.size < WRITTEN_MAX) this.#written.add(stream);
  }

  written(): Set<string> {
    return (this.#written ??= new Set());
  }

  async put(stream: string, atMs: number): Promise<void> {
    // A stream id may be too long for a sort key.
    const key = keyOf(LOG, `due#${hash('sha256', stream, 'base64url')}`);
    await (await this.#log.registry())?.put({ ...key, stream: { S: stream }, due_ms: { N: String(Math.ceil(atMs)) } });
  }

  async *take(nowMs: number): AsyncGenerator<string> {
    const registry = await this.#log.registry();
    for await (const item of registry?.between(LOG, 'due#', 'due$') ?? []) {
      if (Number(item['due_ms']!.N) > nowMs) continue;
      await registry?.remove(item, 'due_ms');
      yield item['stream']!.S!;
    }
  }

  async *all(after?: string | null): AsyncGenerator<string> {
    for await (const streams of streamsOf(this.#table, SCAN_ITEMS, after))
      yield* streams.filter((stream) => stream !== OLDER_PROBE);
  }
}
