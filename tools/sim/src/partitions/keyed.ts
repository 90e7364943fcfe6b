/** A table with a partition key, whose file is edited again and again while a sender posts (PAR-9, PAR-10). */
import { isDeepStrictEqual } from 'node:util';
import { MemoryChangeLog, MemoryFeed } from '@tidemark/feed/testing';
import { eventReducer, findDocument, FoldWorker, type Projection, Projections, waitForHeads } from '@tidemark/fold';
import { readAll } from '@tidemark/op-store/testing';
import type { FoldRules } from '@tidemark/tables';
import type { Views } from '@tidemark/views';
import { MemoryViews } from '@tidemark/views/testing';
import { memberField, partitionNames } from '@tidemark/wire';
import type { Scheduler } from '../scheduler/scheduler.ts';
import { SimProcess } from '../scheduler/sim-process.ts';
import { type PartitionedCall, overriding, type PartitionWorld, TABLE } from './world.ts';

const PARTITIONS = 3;
const KEY = memberField('customer');
const EDITS = [
  { partitions: 0 },
  { partitions: PARTITIONS },
  { partitions: 2, partitionKey: KEY },
  { partitions: PARTITIONS, partitionKey: memberField('serial') },
];
const RULES: FoldRules = { table: 'calls', revision: 0, indexed: [], totals: [], ordered: true, partitionKey: KEY };
const FILES = new Map([[TABLE, RULES]]);
const WAIT_MS = 600_000;

const SERIALS: Projection<number[], PartitionedCall> = {
  kind: 'serials',
  table: 'calls',
  key: ({ data }) => data.customer,
  fold: (state, { data }) => [...(state ?? []), data.serial],
};

/** Posts new and repeated events. Returns the acknowledged ones, each once, in the order of their first response. */
export async function sendKeyed(world: PartitionWorld, scheduler: Scheduler): Promise<PartitionedCall[]> {
  const { choices } = scheduler;
  const acknowledged: PartitionedCall[] = [];
  while (world.network.isStormy) {
    if (scheduler.chance(0.2)) world.loseIds();
    const serial = acknowledged.length;
    const isEdited = serial > 0 && scheduler.chance(0.2);
    const fresh = { serial, customer: choices.pick(8), event_id: String(serial) };
    const call = serial > 0 && scheduler.chance(0.3) ? acknowledged[choices.pick(serial)]! : fresh;
    const file = isEdited ? EDITS[choices.pick(EDITS.length)]! : { partitions: PARTITIONS, partitionKey: KEY };
    if ((await world.post(call, file)) && call === fresh) acknowledged.push(call);
    await world.time.sleep(scheduler.between([10, 400]));
  }
  return acknowledged;
}

/** Two workers fold the drained table at the same time. Log and states must have each key's events once, in order. */
export async function* keyedViolations(
  { log }: PartitionWorld,
  scheduler: Scheduler,
  acknowledged: readonly PartitionedCall[],
): AsyncGenerator<string> {
  const streams = [TABLE, ...partitionNames(TABLE, PARTITIONS)];
  const ops = await Promise.all(streams.map((stream) => readAll(log, stream, 1000)));
  const logged = ops.map((all) => all.map(({ op }) => JSON.parse(op.value!) as PartitionedCall));
  const [changes, views] = [new MemoryChangeLog(), new MemoryViews()];
  for (const stream of streams) changes.announce(stream, await log.head(stream));
  const [reader] = [1, 2].map((nth) => {
    const process = new SimProcess(`fold${nth}`, scheduler, nth);
    const apply: Views['apply'] = (...rows) =>
      process.sleep(scheduler.between([1, 2000])).then(() => views.apply(...rows));
    const parts = { opStore: log, views: overriding(views, { apply }), clock: process, sleeper: process };
    const worker = new FoldWorker({
      ...parts,
      random: process.random,
      feed: new MemoryFeed(changes, process),
      reducers: [eventReducer],
      projections: new Projections([SERIALS as Projection], ['code']),
      tables: { rulesOf: (stream) => FILES.get(stream) ?? null, all: () => FILES, watch: () => ({ close() {} }) },
      pageOpsMax: 5,
    });
    void worker.run(new AbortController().signal);
    return { ...parts, notices: worker.notices, waitFor: worker.waitFor.bind(worker) };
  });
  await waitForHeads(reader!, streams, WAIT_MS);
  for (const [customer, calls] of Map.groupBy(acknowledged, (call) => call.customer)) {
    const inLog = logged.map((all) => all.filter((call) => call.customer === customer)).filter(({ length }) => length);
    if (!isDeepStrictEqual(inLog, [calls]))
      yield `PAR-9: no stream has just the events of customer ${customer}, in order`;
    const found = await findDocument(views, TABLE, SERIALS.kind, String(customer), reader!.notices).catch(() => null);
    const serials = calls.map(({ serial }) => serial);
    if (!isDeepStrictEqual(found && JSON.parse(found.text).fields.body, serials))
      yield `PAR-10: the state of customer ${customer} is wrong or refused`;
  }
}
