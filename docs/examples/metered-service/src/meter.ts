import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import type { IngestClient } from 'tidemark/client';

const WAITING_MAX = 100_000;

/** Posts events in the background, and keeps each in memory until it has an outcome. */
export class Meter {
  private readonly waiting: object[] = [];
  private sending: Promise<void> | null = null;

  constructor(private readonly ingest: IngestClient) {}

  /** Throws if too many events are waiting, so that no request is served without being metered. */
  record(fields: Record<string, string | number>): void {
    if (this.waiting.length >= WAITING_MAX) throw new Error(`${WAITING_MAX} events are waiting for Tidemark`);
    // The id is chosen once, so an event that is posted again is counted once.
    this.waiting.push({ event_id: randomUUID(), time: new Date().toISOString(), ...fields });
    this.sending ??= this.send();
  }

  /** Resolves when every event has an outcome. Call it at shutdown, after the last request. */
  async flush(): Promise<void> {
    await this.sending;
  }

  private async send(): Promise<void> {
    while (this.waiting.length > 0) {
      const { outcomes, error } = await this.ingest.post(this.waiting.slice(0, 1000));
      const events = this.waiting.splice(0, outcomes.length);
      for (const [at, outcome] of outcomes.entries()) {
        if (outcome.kind === 'refused') console.error('event refused:', outcome.reason, events[at]);
      }
      if (error !== null) {
        console.error(`${this.waiting.length} events are waiting: ${error.message}`);
        await sleep(1000);
      }
    }
    this.sending = null;
  }
}
