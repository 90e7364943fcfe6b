import { type DynamicModule, Global, Module } from '@nestjs/common';
import type { Broker } from '@tidemark/broker';
import { type ConsumerStore, Layouts } from '@tidemark/op-store';
import type { AnnounceErasure, EventLog } from '@tidemark/relay';
import type { WritableOpLog } from '@tidemark/stores/op-log';
import { ANNOUNCE_ERASURE, LIFETIME, REGISTRY, RETENTION } from '../tokens.ts';
import type { openLifetime } from './open-lifetime.ts';
import type { UnreadQueues } from './unread-queues.ts';

/** The open stores of a relay. Modules build their flows from them, and specs replace them with memory models. */
export abstract class RelayStores {
  /** The database of the log, without its archive. */
  abstract readonly database: Omit<WritableOpLog, 'transfer' | 'consumers' | 'close'>;
  /** The database together with its archive, retention and timelines. */
  abstract readonly wholeLog: Awaited<ReturnType<typeof openLifetime>>;
  abstract readonly consumers: ConsumerStore;
  /** Null if this relay needs a broker neither for events nor for wake-ups. */
  abstract readonly broker: Broker | null;
  /** Null if this relay takes no events from the broker. */
  abstract readonly queues: Queues | null;
  abstract readonly announceErasure: AnnounceErasure;
  /** Wraps a log so that its first append looks for lost commits. Null unless the log is a local file. */
  abstract readonly withCommitCheck: ((log: EventLog) => EventLog) | null;
}

/** The brokers from which a relay takes events. */
export abstract class Queues {
  abstract readonly broker: Broker;
  /** The broker that was used before, if it still holds events. */
  abstract readonly former: Broker | null;
  abstract countFormerLetters(tenant: string): Promise<bigint>;
  abstract findUnread(tenant: string): Promise<UnreadQueues>;
}

@Global()
@Module({})
export class StoresModule {
  static forRoot(stores: RelayStores): DynamicModule {
    const { database, wholeLog } = stores;
    const providers = [
      { provide: RelayStores, useValue: stores },
      { provide: Queues, useValue: stores.queues },
      { provide: Layouts, useValue: wholeLog.layouts },
      { provide: LIFETIME, useValue: wholeLog.parts },
      { provide: RETENTION, useValue: wholeLog.retention },
      { provide: REGISTRY, useValue: database.prefixRegistry },
      { provide: ANNOUNCE_ERASURE, useValue: stores.announceErasure },
    ];
    return { module: StoresModule, providers, exports: providers };
  }
}
