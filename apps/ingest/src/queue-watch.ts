import { type Broker, type QueueFinding, type QueueStats, queuesOf, statsByTenant } from '@tidemark/broker';
import type { QueueLosses } from '@tidemark/ingest';
import { Fault, type Sleeper, asFault } from '@tidemark/kernel';
import type { Metrics, ServiceContext } from '@tidemark/service-kit';

interface QueueWatchParts extends Pick<ServiceContext, 'log' | 'metrics'> {
  readonly broker: Pick<Broker, 'verifyQueues' | 'queues' | 'statsOf'>;
  readonly losses: Pick<QueueLosses, 'check'>;
  /** Returns the tenants whose queues are measured. */
  readonly tenants: () => readonly string[];
}

const CHECK_EVERY_MS = 15_000;
const LAST_CHECK_MS_MAX = 1000;

/**
 * Checks the queues periodically: how full they are, and whether their configuration still gives what this service
 * relies on (ING-6). A finding is logged once while it lasts; one that could not be repaired makes the service not
 * ready, as it would have failed the start.
 */
export class QueueWatch {
  readonly #parts: QueueWatchParts;
  readonly #gauges: QueueGauges;
  #findings: readonly QueueFinding[] = [];
  #failed = false;

  constructor(parts: QueueWatchParts) {
    this.#parts = parts;
    this.#gauges = queueGauges(parts.metrics);
  }

  /** The readiness check, which rejects while a queue is misconfigured. */
  readonly check = async (): Promise<void> => {
    const left = this.#findings.filter(({ repaired }) => !repaired);
    if (left.length > 0) throw new Fault('misconfigured', left.map(({ detail }) => detail).join('\n'));
  };

  async run(sleeper: Sleeper, signal: AbortSignal): Promise<void> {
    while (!signal.aborted) {
      await this.look();
      await sleeper.sleep(CHECK_EVERY_MS, signal);
    }
  }

  /** Never rejects. After a failure the last findings remain, and a separate check reports an unreachable broker. */
  async look(): Promise<void> {
    try {
      // One queue that cannot be verified must not hide the losses of the others.
      this.#take(await this.#parts.broker.verifyQueues().finally(() => this.checkLosses()));
      await this.#measure();
      this.#failed = false;
    } catch (thrown) {
      this.#gauges.forgetAll();
      if (!this.#failed) this.#parts.log.warn({ err: asFault(thrown) }, 'cannot check the queues');
      this.#failed = true;
    }
  }

  /** Never rejects: the queues are also measured while the id store is unreachable. */
  async checkLosses(): Promise<void> {
    const { broker, losses, tenants, log } = this.#parts;
    await queuesOf(broker, tenants())
      .then((queues) => losses.check(queues))
      .catch((thrown: unknown) => {
        log.warn({ err: asFault(thrown) }, 'cannot check the queues for lost events; will retry');
      });
  }

  /** Saves where the queues end after the last request, unless a store is too slow. */
  async finish(sleeper: Sleeper): Promise<void> {
    await Promise.race([this.checkLosses(), sleeper.sleep(LAST_CHECK_MS_MAX)]);
  }

  #take(findings: readonly QueueFinding[]): void {
    const { log } = this.#parts;
    for (const { tenant, detail, repaired } of findings) {
      if (repaired) log.warn({ tenant, detail }, 'queue configuration was changed and has been repaired');
      else if (this.#findings.every((before) => before.repaired || before.detail !== detail))
        log.error({ tenant, detail }, 'queue misconfigured: ingest stays not ready until it is fixed');
    }
    const left = findings.filter(({ repaired }) => !repaired).length;
    if (left === 0 && this.#findings.some(({ repaired }) => !repaired))
      log.info('queue configuration is correct again');
    this.#findings = findings;
    this.#gauges.findings(left);
  }

  /** Skips tenants whose queue this process has not opened. */
  async #measure(): Promise<void> {
    const { broker, tenants } = this.#parts;
    const stats = statsByTenant(await broker.statsOf(await queuesOf(broker, tenants())));
    this.#gauges.keepOnly(stats);
    for (const [tenant, ofTenant] of stats) this.#gauges.measured(tenant, ofTenant);
  }
}

/** How full the queues were at the last check. */
interface QueueGauges {
  measured(tenant: string, stats: QueueStats): void;
  /** Removes the numbers of tenants that could not be checked, because old ones would be misleading. */
  keepOnly(tenants: ReadonlyMap<string, unknown>): void;
  forgetAll(): void;
  findings(count: number): void;
}

function queueGauges(metrics: Metrics): QueueGauges {
  const gauges = {
    messages: metrics.gauge(
      'tidemark_queue_messages',
      'Queued events that not every durable consumer has acknowledged.',
      ['tenant'],
    ),
    bytes: metrics.gauge('tidemark_queue_bytes', 'Size of queued events, including broker overhead.', ['tenant']),
    bytesMax: metrics.gauge('tidemark_queue_bytes_max', 'Queue budget; when full, ingest returns 503.', ['tenant']),
    deadLetters: metrics.gauge('tidemark_queue_dead_letters', 'Dead letters; `tidemark dlq` lists them.', ['tenant']),
    oldest: metrics.gauge(
      'tidemark_queue_oldest_seconds',
      'Age of the oldest queued event, or 0. Rises when consumers lag.',
      ['tenant'],
    ),
  };
  const findings = metrics.gauge(
    'tidemark_queue_findings',
    'Misconfigured queues that could not be repaired. Above 0 ingest is not ready, and the log has the reason.',
  );
  const measured = new Set<string>();
  const forget = (tenant: string) => {
    measured.delete(tenant);
    for (const gauge of Object.values(gauges)) gauge.remove({ tenant });
  };
  return {
    measured: (tenant, stats) => {
      measured.add(tenant);
      gauges.messages.set({ tenant }, Number(stats.messages));
      gauges.bytes.set({ tenant }, Number(stats.bytes));
      gauges.bytesMax.set({ tenant }, Number(stats.bytesMax));
      gauges.deadLetters.set({ tenant }, Number(stats.deadLetters));
      gauges.oldest.set({ tenant }, stats.oldestAgeMs / 1000);
    },
    forgetAll: () => [...measured].forEach(forget),
    keepOnly: (tenants) => [...measured].filter((tenant) => !tenants.has(tenant)).forEach(forget),
    findings: (count) => findings.set(count),
  };
}
