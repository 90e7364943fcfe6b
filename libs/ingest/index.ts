export {
  type Admitted,
  type Refusal,
  type RequestHead,
  type TablesRequest,
  admit,
  isTenantId,
  readTenant,
} from './admit.ts';
export { type IngestAnswer, type RefusalDetail, refuse } from './answer.ts';
export type { Scalar } from './field.ts';
export { type IngestParts, type IngestRequest, IngestService } from './ingest-service.ts';
export type { IngestMetrics, RecordEvent } from './observe.ts';
export { type CheckClause, type InsertGrant, type Sender, type Source, isScalar } from './permission.ts';
export type { RejectReason } from './prepare.ts';
export { loadSchemaCompiler, type SchemaCompiler } from './schema/load.ts';
export * from './tables.ts';
export { EPOCH_UNITS, type EpochUnit, type TimestampField } from './timestamp.ts';
