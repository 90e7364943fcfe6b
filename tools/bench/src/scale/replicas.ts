import { setTimeout as sleep } from 'node:timers/promises';
import { figure, printMarkdown } from '../measure/report.ts';
import { usageOf } from '../whole-path/usage.ts';
import { type App, Deployment, metricOf } from './deployment.ts';
import type { Run } from './figures.ts';

/** What counts the work of a replica, and the default lease. Ingest gets its part from the load balancer. */
const SHARING: Partial<Record<App, { readonly metric: string; readonly leaseMs: number }>> = {
  relay: { metric: 'tidemark_intake_appended_total', leaseMs: 5000 },
  'fold-worker': { metric: 'tidemark_fold_reduced_ops_total', leaseMs: 15_000 },
};

const FULL = { tenants: 200, batchEvents: 50, batches: 3, joinMs: 6000 };
const QUICK = { tenants: 60, batchEvents: 5, batches: 1, joinMs: 5000 };

interface Turn {
  readonly eventsPerSec: number;
  /** Each for one event. The arrays have a member for each replica. */
  readonly statements: number;
  readonly processorUs: readonly number[];
  readonly work: readonly number[];
}

/** The same events from POST to document, while replicas of one service join. Then one of them is killed. */
export const replicas =
  (app: App) =>
  async ({ postgres, figures, isQuick }: Run): Promise<void> => {
    const size = isQuick ? QUICK : FULL;
    const sharing = SHARING[app];
    const deployment = await Deployment.start(postgres, app.replace('-', '_'), size.tenants);
    const servers = deployment.replicas[app];
    const turns = new Map<number, Turn>();
    for (const count of [1, 2, 4]) {
      await deployment.add(app, count - servers.length);
      if (sharing && count > 1) await sleep(size.joinMs);
      // So that the new processes have compiled their code.
      await measure(deployment, app, { ...size, batches: 1 });
      turns.set(count, await measure(deployment, app, size));
    }

    const alone = turns.get(1)!;
    if (sharing) {
      for (const count of [2, 4]) {
        const { work } = turns.get(count)!;
        figures.add(`${app} x ${count}: work of all / work of one`, sum(work) / sum(alone.work));
        figures.add(`${app} x ${count}: work of the busiest / an equal share`, (count * Math.max(...work)) / sum(work));
      }
      await servers.pop()!.stop();
      const killedAtMs = performance.now();
      await deployment.post(1);
      await deployment.folded();
      figures.add(
        `${app}: from a kill until every tenant has a new document / the lease`,
        (performance.now() - killedAtMs) / sharing.leaseMs,
      );
    }
    await deployment.verifyAndEnd();

    printMarkdown(
      [
        app,
        'Events a second',
        'Of one replica',
        'Processor of all, µs',
        'Of the busiest, µs',
        'Statements for 1,000 events',
      ],
      Array.from(turns, ([count, { eventsPerSec, processorUs, statements }]) => [
        `x ${count}`,
        figure(eventsPerSec),
        `${(eventsPerSec / alone.eventsPerSec).toFixed(2)} x`,
        ...[sum(processorUs), Math.max(...processorUs), 1000 * statements].map(figure),
      ]),
    );
  };

async function measure(deployment: Deployment, app: App, { batches, batchEvents }: typeof FULL): Promise<Turn> {
  const servers = deployment.replicas[app];
  const metric = SHARING[app]?.metric;
  const read = async () => ({
    statements: await deployment.database.statements(),
    processorUs: servers.map((server) => usageOf(server).processorUs),
    work: metric === undefined ? [] : await Promise.all(servers.map((server) => metricOf(server, metric))),
  });
  const before = await read();
  const startedAtMs = performance.now();
  let events = 0;
  for (let batch = 0; batch < batches; batch++) events += await deployment.post(batchEvents);
  await deployment.folded();
  const eventsPerSec = (1000 * events) / (performance.now() - startedAtMs);
  const after = await read();
  const perEvent = (what: 'processorUs' | 'work') => after[what].map((one, nth) => (one - before[what][nth]!) / events);
  const statements = (after.statements - before.statements) / events;
  return { eventsPerSec, statements, processorUs: perEvent('processorUs'), work: perEvent('work') };
}

const sum = (numbers: readonly number[]): number => numbers.reduce((total, one) => total + one, 0);
