export { type RequestHead, readTenant } from './admit.ts';
export { type IngestResponse, refuse } from './response.ts';
export { type IngestParts, IngestService } from './ingest-service.ts';
export type { IngestMetrics } from './observe.ts';
export type { Sender } from './permission.ts';
export { loadSchemaCompiler, type SchemaCompiler } from './schema/load.ts';
export { SIGNED_BODY_BYTES_MAX, type SenderHead } from './senders/admit.ts';
export * from './tables.ts';
export { QueueLosses } from './queue-losses.ts';
