import 'reflect-metadata';
import { MemoryChangeLog, MemoryFeed } from '@tidemark/feed/testing';
import {
  FoldOperator,
  FoldWorker,
  Queries,
  QueryAdmission,
  type Reducer,
  Subscriptions,
  eventReducer,
} from '@tidemark/fold';
import { SeededRandom } from '@tidemark/kernel/testing';
import { MemoryOpStore, anOp } from '@tidemark/op-store/testing';
import {
  Metrics,
  ProbesModule,
  closeHttp,
  createHttp,
  createLog,
  json,
  systemClock,
  systemSleeper,
} from '@tidemark/service-kit';
import type { FoldTables } from '@tidemark/tables';
import { MemoryViews } from '@tidemark/views/testing';
import { AppModule } from '../app.module.ts';
import { foldWorker } from '../fold-worker.ts';
import { readWait } from '../query.ts';
import { foldScale } from '../scale.ts';

export const STREAM = '0.events';

/** The fold-worker over HTTP on memory models, for tests. It folds only on `worker.tick()`. */
export async function startFold(
  reducers: readonly Reducer[] = [eventReducer],
  gate?: Parameters<typeof createHttp>[2]['gate'],
  timelines?: ConstructorParameters<typeof FoldOperator>[0]['timelines'],
  tables?: FoldTables,
) {
  const changes = new MemoryChangeLog();
  const opStore = new MemoryOpStore();
  const views = new MemoryViews();
  const real = { clock: systemClock, sleeper: systemSleeper, random: new SeededRandom(1) };
  const feed = new MemoryFeed(changes, systemSleeper);
  const options = { feed, opStore, views, reducers, tables, ...real };
  const worker = new FoldWorker({ ...options, totalWaitMs: 0 });
  const operator = new FoldOperator({ ...options, worker, timelines });
  const stop = new AbortController();
  const stopping = stop.signal;
  const log = createLog('fold-worker', 'silent');
  const counts = { waiting: 0 };
  const subscriptions = new Subscriptions({
    ...options,
    log,
    stopping,
    readersMax: 5,
    heartbeatMs: 15_000,
    slowMs: 30_000,
    metrics: { waiting: (readers) => void (counts.waiting = readers), delivered() {}, dropped() {} },
    totals: worker.totals,
    follow: worker.follow.bind(worker),
  });
  const metrics = new Metrics('fold-worker');
  const wait = readWait({ ...options, worker, timelines, stopping });
  const probes = {
    live: () => json('{"status":"ok"}'),
    ready: async () => json('{"status":"ok","checks":{"op_store":"ok","feed":"ok","views":"ok"}}'),
  };
  const exposition = async () => ({
    ...json(await metrics.registry.metrics()),
    contentType: metrics.registry.contentType,
  });
  const module = ProbesModule.around(
    AppModule.create({
      views,
      wait,
      totals: worker.totals,
      queries: new Queries({ ...options, totals: worker.totals }),
      admission: new QueryAdmission(options),
      operator,
      subscriptions,
      feed,
      metrics,
      scale: foldScale(worker, feed),
      log,
    }),
    probes,
    exposition,
  );
  const app = await createHttp(module, foldWorker.http, {
    log,
    metrics,
    clock: systemClock,
    stopping,
    ...(gate && { gate }),
  });
  await app.listen(0, '127.0.0.1');
  const url = await app.getUrl();
  return {
    app,
    url,
    worker,
    operator,
    opStore,
    changes,
    views,
    /** Appends an event for each of the ids, and announces the change. */
    append: async (...ids: string[]): Promise<void> => {
      const outcomes = await opStore.append(
        STREAM,
        ids.map((id, i) => anEvent(id, i)),
      );
      changes.announce(STREAM, outcomes.at(-1)?.seq ?? 0n);
    },
    counts,
    close: async () => {
      stop.abort();
      await closeHttp(app, { keptMs: 0 });
    },
  };
}

function anEvent(id: string, i: number) {
  const target = { domain: 'event', targetKind: 'events', targetId: id, field: 'body', opType: 'set' };
  return anOp({ opId: `${id}-${i}`, ...target, value: `{"n":${i}.0}`, lamport: BigInt(i) });
}
