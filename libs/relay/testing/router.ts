import { ManualTime, SeededRandom } from '@tidemark/kernel/testing';
import type { OpStore } from '@tidemark/op-store';
import { MemoryConsumerStore } from '@tidemark/op-store/testing';
import { Router, type RouterOptions } from '../partitions/router.ts';

/** What a router needs of a log that is never cut or restored. */
export function routedLog(log: OpStore): RouterOptions['opStore'] {
  return {
    append: (...args) => log.append(...args),
    head: (stream) => log.head(stream),
    ends: (streams) => log.ends(streams),
    read: (...args) => log.read(...args),
    readAhead: (...args) => log.readAhead(...args),
    seqOf: (...args) => log.seqOf(...args),
    base: () => 0n,
    seqsOfEvents: (stream, ops) => Promise.all(ops.map(({ opId }) => log.seqOf(stream, opId))),
    awaitsRecovery: async () => false,
  };
}

export function routerOf(log: OpStore, more: Partial<RouterOptions> = {}): Router {
  return new Router({
    opStore: routedLog(log),
    consumers: new MemoryConsumerStore(),
    clock: new ManualTime(),
    random: new SeededRandom(1),
    log: { warn() {} },
    ...more,
  });
}
