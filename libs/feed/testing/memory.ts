import { Fault, type Sleeper, WaitQueue } from '@tidemark/kernel';
import type { Feed, FeedBatch, FeedChange } from '../port.ts';

/** Shared by the handles of one source: the changes in order, and how far they were checkpointed. */
export class MemoryChangeLog {
  readonly changes: FeedChange[] = [];
  /** Changes before this index have their effects stored. */
  checkpoint = 0;
  /** Woken by every change. */
  readonly announced = new WaitQueue();

  announce(stream: string, head: bigint): void {
    this.changes.push({ stream, head });
    this.announced.wakeAll();
  }
}

/** The memory model: a new handle continues after the last checkpoint. */
export class MemoryFeed implements Feed {
  protected readonly log: MemoryChangeLog;
  protected at: number;
  protected readonly sleeper: Sleeper;
  #closed = false;

  constructor(log: MemoryChangeLog, sleeper: Sleeper) {
    this.log = log;
    this.at = log.checkpoint;
    this.sleeper = sleeper;
  }

  async read(max: number, waitMs: number, signal?: AbortSignal): Promise<FeedBatch> {
    await this.ping();
    if (this.at === this.log.changes.length) await this.wait(waitMs, signal);
    const changes = this.log.changes.slice(this.at, this.at + max);
    this.at += changes.length;
    return { changes, position: String(this.at) };
  }

  async checkpoint(position: string): Promise<void> {
    this.log.checkpoint = Math.max(this.log.checkpoint, Number(position));
  }

  share(): null {
    return null;
  }

  async ping(): Promise<void> {
    if (this.#closed) throw new Fault('unavailable', 'the feed is closed');
  }

  async close(): Promise<void> {
    this.#closed = true;
  }

  protected async wait(waitMs: number, signal?: AbortSignal): Promise<void> {
    await this.log.announced.wait(this.sleeper, waitMs, signal);
  }
}
