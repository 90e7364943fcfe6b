import { isDeepStrictEqual } from 'node:util';
import { MemoryChangeLog, MemoryFeed } from '@tidemark/feed/testing';
import { eventReducer, findDocuments, FoldWorker, waitForHeads } from '@tidemark/fold';
import { readAll } from '@tidemark/op-store/testing';
import type { FoldRules } from '@tidemark/tables';
import { parseWhere, type Views, type Where } from '@tidemark/views';
import { MemoryViews } from '@tidemark/views/testing';
import { memberField } from '@tidemark/wire';
import type { Scheduler } from '../scheduler/scheduler.ts';
import { SimProcess } from '../scheduler/sim-process.ts';
import { type PartitionedCall, overriding, type PartitionWorld, TABLE } from './world.ts';

export interface ReadMutant {
  readonly by: RegExp;
  /** Replaces the wait for all heads. */
  wait?(parts: Parameters<typeof waitForHeads>[0], lastOp: string, waitMs: number): Promise<unknown>;
  /** What the merge gets for a stream's page of a list. */
  documents?(views: Views, streams: readonly string[], where: Where): Views['documents'];
}

interface Listed {
  readonly id: string;
  readonly fields: { readonly body: { readonly count: number } };
}

const BY = [{ kind: 'member', field: memberField('customer') }] as const;
const TOTAL = { name: 'per_customer', where: null, by: BY, sum: [], min: [], max: [] };
const FILES = new Map<string, FoldRules>([[TABLE, { table: 'calls', revision: 1, indexed: [], totals: [TOTAL] }]]);
const WAIT_MS = 600_000;
const PAGE = 20;
const BUSY_COUNT = 12;

/** A worker folds the drained table, each stream at its own pace. A reader waits for it, and compares with the log. */
export async function* misreads(
  { log }: PartitionWorld,
  scheduler: Scheduler,
  mutant: Partial<ReadMutant>,
): AsyncGenerator<string> {
  const [process, changes, views] = [new SimProcess('fold', scheduler, 0), new MemoryChangeLog(), new MemoryViews()];
  const saveMark: Views['saveMark'] = (...mark) =>
    process.sleep(scheduler.between([1, 2000])).then(() => views.saveMark(...mark));
  const parts = { opStore: log, views: overriding(views, { saveMark }), clock: process, sleeper: process };
  const worker = new FoldWorker({
    ...parts,
    random: process.random,
    feed: new MemoryFeed(changes, process),
    reducers: [eventReducer],
    tables: { rulesOf: (stream) => FILES.get(stream) ?? null, all: () => FILES, watch: () => ({ close() {} }) },
    pageOpsMax: 5,
  });
  const streams = await worker.partitions.layouts.streamsOf(TABLE);
  const stored = (await Promise.all(streams.map((stream) => readAll(log, stream, 1000)))).flat();
  const calls = stored
    .map(({ op }) => ({ ...(JSON.parse(op.value!) as PartitionedCall), op }))
    .sort((a, b) => a.serial - b.serial);
  for (const stream of streams) changes.announce(stream, await log.head(stream));
  void worker.run(new AbortController().signal);

  const waits = { ...parts, waitFor: worker.waitFor.bind(worker), streamsOf: async () => streams };
  await (mutant.wait?.(waits, calls.at(-1)!.op.opId, WAIT_MS) ?? waitForHeads(waits, streams, WAIT_MS));
  const list = async (kind: string, where: Where): Promise<Listed[]> => {
    const read = overriding(views, mutant.documents ? { documents: mutant.documents(views, streams, where) } : {});
    for (let all: Listed[] = [], after: string | null = null; ;) {
      const page = JSON.parse((await findDocuments(read, TABLE, kind, after, PAGE, where, worker.notices)).text);
      all.push(...page.documents);
      if ((after = page.next as string | null) === null) return all;
    }
  };
  const groups = [...Map.groupBy(calls, ({ customer }) => String(customer))].map(
    ([id, { length }]) => [id, length] as const,
  );
  const hasGroupsFrom = async (least: number): Promise<boolean> => {
    const found = await list(TOTAL.name, parseWhere(`{"count":{"gte":${least}}}`));
    const counts = found.map(({ id, fields }) => [id, fields.body.count]);
    return isDeepStrictEqual(counts, groups.filter(([, count]) => count >= least).sort());
  };
  if (!(await hasGroupsFrom(1))) return yield 'PAR-5: after the wait, the total differs from the log';
  if (!(await hasGroupsFrom(BUSY_COUNT))) yield 'PAR-4: the filtered total differs from the log';
  const ids = (await list('calls', [])).map(({ id }) => id);
  if (!isDeepStrictEqual(ids, calls.map(({ op }) => op.targetId).sort())) yield 'PAR-6: the pages differ from the log';
}
