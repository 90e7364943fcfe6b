import { type Broker, type QueueFinding, type QueueStats, queuesOf, statsByTenant } from '@tidemark/broker';
import type { OtherBrokers, QueueLosses, Tables, TenantLookup } from '@tidemark/ingest';
import { Fault, type FaultCode, type Sleeper, asFault } from '@tidemark/kernel';
import type { Metrics, ServiceContext } from '@tidemark/service-kit';
import { parsePartitionName, streamName, tenantOfQueue } from '@tidemark/wire';

interface QueueWatchOptions extends Pick<ServiceContext, 'log' | 'metrics'> {
  readonly broker: Pick<Broker, 'verifyQueues' | 'queues' | 'statsOf'>;
  readonly losses: Pick<QueueLosses, 'check'>;
  readonly otherBrokers: Pick<OtherBrokers, 'check'>;
  /** Returns the tenants whose queues are measured. */
  readonly tenants: () => readonly string[];
}

const CHECK_EVERY_MS = 15_000;
const LAST_CHECK_MS_MAX = 1000;
const TRANSIENT: readonly FaultCode[] = ['unavailable', 'unknown_outcome', 'conflict'];

/**
 * Checks the queues periodically: how full they are, and whether their configuration still gives what this service
 * relies on (ING-6). A finding is logged once while it lasts; a queue that could not be repaired takes no events. Every
 * replica makes the same check, so only a finding in what all tenants share makes the service not ready.
 */
export class QueueWatch {
  readonly #options: QueueWatchOptions;
  readonly #gauges: QueueGauges;
  /** The findings that are not repaired, by queue. */
  #unusable = new Map<string | null, QueueFinding[]>();
  #failed = false;

  constructor(options: QueueWatchOptions) {
    this.#options = options;
    this.#gauges = queueGauges(options.metrics);
  }

  /** The readiness check, which rejects while something that all tenants share is misconfigured. */
  readonly check = async (): Promise<void> => {
    const left = this.#unusable.get(null) ?? [];
    if (left.length > 0) throw new Fault('misconfigured', left.map(({ detail }) => detail).join('\n'));
  };

  /** Wraps the tables, so that no event goes to a misconfigured queue. */
  guard(tables: Tables): Tables {
    return { tenants: () => tables.tenants(), tenant: (id) => this.#restrict(id, tables.tenant(id)) };
  }

  warnings(): string[] {
    const tenants = new Set(this.#options.tenants());
    return [...this.#unusable].flatMap(([queue, findings]) => {
      if (queue === null || !tenants.has(tenantOfQueue(queue))) return [];
      const what = tenants.has(queue)
        ? `tenant ${queue} is not served, because its queue`
        : `a table of tenant ${tenantOfQueue(queue)} uses the tenant's queue, because the queue of a partition`;
      const details = findings.map(({ detail }) => detail).join('; ');
      return `${what} is misconfigured: ${details}. This ends within ${CHECK_EVERY_MS / 1000} s of the fix in the broker`;
    });
  }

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
      this.#take(await this.#options.broker.verifyQueues().finally(() => this.checkLosses()));
      await this.#measure();
      this.#failed = false;
    } catch (thrown) {
      this.#gauges.forgetAll();
      if (!this.#failed) this.#options.log.warn({ err: asFault(thrown) }, 'cannot check the queues');
      this.#failed = true;
    }
  }

  /** Never rejects: the queues are also measured while the id store is unreachable. */
  async checkLosses(): Promise<void> {
    await this.#compareWithMarkers()
      .then((queues) => this.#options.otherBrokers.check(queues))
      .catch((thrown: unknown) => this.#warnUnchecked(thrown));
  }

  /** Rejects with `unavailable` if another attempt may succeed. A lasting fault must not stop all tenants. */
  async checkAtStart(): Promise<void> {
    try {
      await this.#compareWithMarkers();
      // One queue may lack a leader, so the waiting events are left to the next check.
      await this.#options.otherBrokers.check();
    } catch (thrown) {
      const { code, message } = asFault(thrown);
      if (TRANSIENT.includes(code)) throw new Fault('unavailable', `cannot check the queues: ${message}`);
      this.#warnUnchecked(thrown);
    }
  }

  /** Saves where the queues end after the last request, unless a store is too slow. */
  async finish(sleeper: Sleeper): Promise<void> {
    await Promise.race([this.checkLosses(), sleeper.sleep(LAST_CHECK_MS_MAX)]);
  }

  /** Returns the queues that it has checked. */
  async #compareWithMarkers(): Promise<string[]> {
    const { broker, losses, tenants } = this.#options;
    // The broker does not list a tenant's queue while it is deleted.
    const queues = [...new Set([...(await queuesOf(broker, tenants())), ...tenants()])];
    await losses.check(queues);
    return queues;
  }

  #warnUnchecked(thrown: unknown): void {
    this.#options.log.warn({ err: asFault(thrown) }, 'cannot check the queues for lost events; will retry');
  }

  #restrict(tenant: string, lookup: TenantLookup): TenantLookup {
    if (this.#unusable.size === 0 || lookup.kind !== 'served') return lookup;
    if (this.#unusable.has(tenant)) return { kind: 'no_queue' };
    const affected = new Set([...this.#unusable.keys()].map((queue) => parsePartitionName(queue ?? '')?.table));
    const tables = new Map(lookup.tables);
    for (const [name, table] of tables)
      if (affected.has(streamName(tenant, name))) tables.set(name, { ...table, partitions: 0 });
    return { kind: 'served', tables };
  }

  #take(findings: readonly QueueFinding[]): void {
    const { log } = this.#options;
    for (const { queueName: tenant, detail, repaired } of findings) {
      if (repaired) log.warn({ tenant, detail }, 'queue configuration was changed and has been repaired');
      else if (!this.#unusable.get(tenant)?.some((before) => before.detail === detail))
        log.error({ tenant, detail }, 'queue misconfigured: it takes no events until it is fixed');
    }
    const left = findings.filter(({ repaired }) => !repaired);
    if (left.length === 0 && this.#unusable.size > 0) log.info('queue configuration is correct again');
    this.#unusable = Map.groupBy(left, ({ queueName }) => queueName);
    this.#gauges.findings(left.length);
  }

  /** Skips tenants whose queue this process has not opened. */
  async #measure(): Promise<void> {
    const { broker, tenants } = this.#options;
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
    'Misconfigured queues that could not be repaired. They take no events, and the log has the reason.',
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
