import { compareUtf8 } from '@tidemark/kernel';
import {
  type Consumer,
  type ConsumerKey,
  type ConsumerPage,
  type ConsumerStore,
  keyOfToken,
  pageToken,
} from '../consumers.ts';

/** What handles share, as processes share a database. */
export class MemoryConsumerRows {
  readonly consumers = new Map<string, Consumer>();
  readonly relays = new Map<string, number>();
}

export class MemoryConsumerStore implements ConsumerStore {
  protected readonly rows: MemoryConsumerRows;

  constructor(rows = new MemoryConsumerRows()) {
    this.rows = rows;
  }

  async get(stream: string, name: string): Promise<Consumer | null> {
    return this.rows.consumers.get(this.keyOf({ stream, name })) ?? null;
  }

  async ofStream(stream: string): Promise<readonly Consumer[]> {
    return [...this.rows.consumers.values()].filter((consumer) => consumer.stream === stream).sort(byKey);
  }

  async list(after: string | null, limit: number): Promise<ConsumerPage> {
    const start = after === null ? null : keyOfToken(after);
    const rest = [...this.rows.consumers.values()].filter((consumer) => start === null || byKey(consumer, start) > 0);
    const consumers = rest.sort(byKey).slice(0, limit);
    return { consumers, next: rest.length > limit ? pageToken(consumers.at(-1)!) : null };
  }

  async save(consumer: Consumer, replaces: string | null): Promise<boolean> {
    if (!this.hasVersion(consumer, replaces)) return false;
    this.rows.consumers.set(this.keyOf(consumer), consumer);
    return true;
  }

  async remove(consumer: Consumer): Promise<boolean> {
    return this.hasVersion(consumer, consumer.version) && this.rows.consumers.delete(this.keyOf(consumer));
  }

  async renewRelay(worker: string, untilMs: number, forgetBeforeMs: number): Promise<void> {
    const { relays } = this.rows;
    for (const [other, endMs] of relays) if (endMs < forgetBeforeMs) relays.delete(other);
    relays.set(worker, untilMs);
  }

  async relays(): Promise<ReadonlyMap<string, number>> {
    return new Map(this.rows.relays);
  }

  protected hasVersion(key: ConsumerKey, version: string | null): boolean {
    return (this.rows.consumers.get(this.keyOf(key))?.version ?? null) === version;
  }

  protected keyOf(key: ConsumerKey): string {
    return pageToken(key);
  }
}

function byKey(a: ConsumerKey, b: ConsumerKey): number {
  return compareUtf8(a.stream, b.stream) || compareUtf8(a.name, b.name);
}
