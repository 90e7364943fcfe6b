import { type Logger, LruMap } from '@tidemark/kernel';
import { type HoleRun, shownRange } from './holes.ts';
import type { DynamoMetrics } from './report.ts';

const PASS_FIX =
  'if none will come, and no other program writes to the table any more, set RELAY_DYNAMODB_LEGACY_HOLES=pass';

export interface OlderRelaysOptions {
  /**
   * A hole above which the counter is behind the ops, because it was lost or never written: `hold` ends pages there
   * until an append moves the counter; `pass` skips it, which is safe only if Tidemark alone writes the table. Default
   * `hold`.
   */
  readonly legacyHoles?: 'hold' | 'pass';
  /**
   * `hold`: no missing seq counts as burned, whatever the counter is. For a table that relays of the older protocol
   * still write. Default `judge`.
   */
  readonly holes?: 'judge' | 'hold';
  readonly log: Pick<Logger, 'info' | 'warn'>;
  readonly metrics: DynamoMetrics;
}

/**
 * How readers treat holes on a table that relays of the older protocol write, or wrote. Such a relay adds 1 to the
 * counter, and stores the op at that seq in a later request: it can still fill a hole below the counter, and may leave
 * ops above a counter that is missing or too low.
 */
export class OlderRelays {
  /** Any hole may still be filled, so none counts as burned. */
  readonly mayFillHoles: boolean;
  readonly #options: OlderRelaysOptions;
  /** The last logged hole of each stream. Readers come back to it until an append moves the counter. */
  readonly #logged: LruMap<string, bigint>;

  constructor(options: OlderRelaysOptions, streamsMax: number) {
    this.mayFillHoles = options.holes === 'hold';
    this.#options = options;
    this.#logged = new LruMap(streamsMax);
  }

  /** Whether a page ends at this hole, above which the counter is behind the ops. */
  endsPage(stream: string, hole: HoleRun): boolean {
    const { legacyHoles, log, metrics } = this.#options;
    if (legacyHoles === 'pass') {
      metrics.hole('legacy', Number(hole.to - hole.from + 1n));
      log.warn({ stream, ...shownRange(hole) }, 'skipped missing seqs: the counter is behind the ops');
      return false;
    }
    if (this.#logged.get(stream) !== hole.from) {
      const fields = { stream, ...shownRange({ from: hole.from, to: hole.above - 1n }) };
      log.warn(fields, `the counter is behind the ops: reads end at missing seqs until the next append; ${PASS_FIX}`);
    }
    this.#logged.set(stream, hole.from);
    return true;
  }
}
