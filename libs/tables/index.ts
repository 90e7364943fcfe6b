export * from './fold-rules.ts';
export * from './ingest-rules.ts';
export * from './periods.ts';
export * from './reject.ts';
export { fieldsReadBy } from './reject-members.ts';
export * from './report.ts';
export * from './rollup-rules.ts';
export * from './rollups.ts';
export * from './sender-rules.ts';
