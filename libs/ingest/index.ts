export { type Admitted, type Refusal, type RequestHead, type TablesRequest, admit, readTenant } from './admit.ts';
export { type IngestAnswer, type RefusalDetail, refuse } from './answer.ts';
export type { Scalar } from './field.ts';
export { type IngestParts, type IngestRequest, IngestService } from './ingest-service.ts';
export type { IngestMetrics, RecordEvent } from './observe.ts';
export type { Sender } from './permission.ts';
export type { RejectReason } from './prepare.ts';
export { loadSchemaCompiler, type SchemaCompiler } from './schema/load.ts';
export * from './tables.ts';
