export { escapeToken as escapeClaim } from '@tidemark/kernel';
export type { ChangesOptions, ChangesPage } from './changes.ts';
export { connectConsumer, type ConsumeOptions, ConsumerClient } from './consume.ts';
export type { TokenSource } from './credentials.ts';
export type { FailedKey, FailureOptions } from './failed-keys.ts';
export * from './fold-client.ts';
export type { FoldedDocument } from './folded-document.ts';
export * from './ingest-client.ts';
export type { Page, PullOptions, TailOptions } from './pull.ts';
export type { PushOutcome } from './push.ts';
export type { PushIfOutcome } from './push-if.ts';
export type { Query, QueryResult, QueryRow } from './query.ts';
export * from './relay-client.ts';
export {
  type CallOptions,
  type ConnectOptions,
  type RetryRules,
  ServiceError,
  type ServiceErrorDetail,
  type ServiceOptions,
} from './service.ts';
export { type Platform, type World, worldOf } from './world.ts';
