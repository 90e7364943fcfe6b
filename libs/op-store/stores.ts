import type { ConsumerStore } from './consumers.ts';
import type { PrefixRegistry, PresenceBoard } from './port.ts';
import type { LogTransfer } from './transfer.ts';

/** What every adapter provides beside the log, to a process that writes. */
export interface WriterStores {
  readonly transfer: LogTransfer;
  readonly prefixRegistry: PrefixRegistry;
  readonly presenceBoard: PresenceBoard;
  readonly consumers: ConsumerStore;
}
