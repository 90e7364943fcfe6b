// Handles the queue and the ids during a move.
import type { Broker } from '@tidemark/broker';
import { type MovedIds, moveIds } from '@tidemark/ingest/move-ids';
import { Fault } from '@tidemark/kernel';
import { byStream, eventLogs, Timelines, wholeLog } from '@tidemark/lifetime';
import { Layouts } from '@tidemark/op-store';
import { Intake, Router } from '@tidemark/relay';
import { parseLayoutName, parsePartitionName, parseStreamName, tenantOfQueue } from '@tidemark/wire';
import type { Progress } from '../../kit/terminal.ts';
import { STORE_OPTIONS } from '../../wiring.ts';
import type { Site } from './site.ts';

const OPS_PAGE = 1000;
const LOOK_MS = 200;
/** This is longer than the lease of a relay that was killed. */
const STALL_MS = 20_000;

export async function deadLettersIn(broker: Broker): Promise<bigint> {
  let count = 0n;
  for (const tenant of await broker.queues()) count += (await broker.stats(tenant)).deadLetters;
  return count;
}

/** Lets the queue of the site take events again. Resolves to whether it was sealed. */
export async function unsealQueue(site: Site): Promise<boolean> {
  if (!['embedded', 'postgres'].includes(site.settings.TIDEMARK_BROKER) || site.lacks('queue')) return false;
  const { seal } = await site.broker();
  if (!(await seal?.isSet())) return false;
  await seal?.lift();
  return true;
}

/** Does the work of a relay's intake on the queue and the log of the site. */
export class QueueDrain {
  readonly #intake: Intake;
  readonly #broker: Broker;
  readonly #router: Router;
  readonly #seen: { appended: number; warning: string };

  private constructor(intake: Intake, broker: Broker, router: Router, seen: { appended: number; warning: string }) {
    this.#intake = intake;
    this.#broker = broker;
    this.#router = router;
    this.#seen = seen;
  }

  static async open(site: Site): Promise<QueueDrain> {
    const options = await site.lifetimeParts();
    const timelines = new Timelines(options);
    await timelines.refresh();
    const seen = { appended: 0, warning: '' };
    const log = { warn: (fields: object, text: string) => void (seen.warning = `${text} ${JSON.stringify(fields)}`) };
    const opStore = eventLogs(options, wholeLog(options), timelines).eventLog;
    const broker = await site.broker();
    const router = new Router({ ...STORE_OPTIONS, opStore, consumers: (await site.log()).consumers, log });
    const intake = new Intake({
      ...STORE_OPTIONS,
      broker,
      opStore,
      router,
      owner: `move-${Buffer.from(STORE_OPTIONS.random.bytes(8)).toString('hex')}`,
      log,
      metrics: { appended: (count) => void (seen.appended += count), repeated() {}, parked() {} },
    });
    return new QueueDrain(intake, broker, router, seen);
  }

  pending(): Promise<bigint> {
    return this.#intake.pending();
  }

  /** Resolves to the number of new ops. Throws `conflict` if the queue does not get shorter. */
  async run(report: Progress): Promise<number> {
    const { clock, sleeper } = STORE_OPTIONS;
    let least = await this.pending();
    if (least === 0n) return 0;
    const stop = new AbortController();
    const running = this.#intake.run(stop.signal);
    try {
      for (let shrankAtMs = clock.monotonic(); least > 0n;) {
        report(`storing ${least} queued events`);
        await this.#splitWaitingTables();
        await sleeper.sleep(LOOK_MS);
        const left = await this.pending();
        if (left < least) [least, shrankAtMs] = [left, clock.monotonic()];
        if (clock.monotonic() - shrankAtMs > STALL_MS)
          throw new Fault('conflict', `${left} events stay in the queue: ${this.#seen.warning || 'stop the services'}`);
      }
    } finally {
      stop.abort();
      await running;
    }
    return this.#seen.appended;
  }

  /**
   * The first events of a split wait for a marker in their tenant's queue, which a sealed queue refuses. Once that
   * queue is empty, nothing more can reach the old stream, so the split needs no marker.
   */
  async #splitWaitingTables(): Promise<void> {
    if (!(await this.#broker.seal?.isSet())) return;
    const queues = await this.#broker.queues();
    const hasEvents = async (queue: string): Promise<boolean> =>
      queues.includes(queue) && (await this.#broker.stats(queue)).messages > 0n;
    for (const queue of queues) {
      const name = parsePartitionName(queue);
      if (name === null || (await this.#router.layoutOf(name.table)) !== null) continue;
      if ((await hasEvents(queue)) && !(await hasEvents(tenantOfQueue(queue))))
        await this.#router.split(name.table, name.partitions);
    }
  }
}

export async function moveIdsOf(source: Site, target: Site, movesQueue: boolean, report: Progress): Promise<MovedIds> {
  const broker = await source.broker();
  return moveIds({
    source: { ids: await source.ids(), broker },
    target: { ids: await target.ids(), broker: movesQueue ? await target.broker() : broker },
    splitTables: () => splitTablesOf(source),
    events: () => eventsOf(source),
    onProgress: (ids) => report(`ids: ${ids} copied`),
  });
}

async function* splitTablesOf(site: Site) {
  const log = wholeLog(await site.lifetimeParts());
  for await (const { stream } of byStream((after, limit) => log.streams(after, limit, 'store'))) {
    const topic = parseStreamName(parseLayoutName(stream) ?? '');
    if (topic !== null) yield topic;
  }
}

async function* eventsOf(site: Site) {
  const log = wholeLog(await site.lifetimeParts());
  for await (const { stream } of byStream((after, limit) => log.streams(after, limit, 'store'))) {
    const topic = parseStreamName((await new Layouts(log).tableOfPartition(stream)) ?? stream);
    if (topic === null) continue;
    let page = await log.readAhead(stream, 0n, OPS_PAGE);
    for (; page.length > 0; page = await log.readAhead(stream, page.at(-1)!.seq, OPS_PAGE))
      yield { topic, ops: page.flatMap(({ op }) => op ?? []) };
  }
}
