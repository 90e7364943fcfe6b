export { OP_LOGS, storePlace, VIEW_STORES } from './adapters.ts';
export { type CommandSettings, commandSettings } from './command.ts';
export { feedOf, feedRule, foldPostgres, foldStoreSettings } from './fold-worker.ts';
export { ingestPostgres, ingestStoreSettings } from './ingest.ts';
export { relayPostgres, relayStoreSettings } from './relay.ts';
export { unreadStoreSettings } from './unread.ts';
