export { findDeclared, judge, type JudgedWarning, parseAccepted, type InvoiceVerdict } from './accept.ts';
export { collectFacts } from './collect.ts';
export { decideInvoice, INVOICE_CAUSES } from './decide.ts';
export { parseDefinition } from './definition.ts';
export { RefusedQuery } from './error.ts';
export type { InvoiceJob } from './facts.ts';
export {
  decodeInvoice,
  encodeInvoice,
  fileNameOf,
  findAdjustments,
  type Invoice,
  type InvoiceQuery,
  writeRows,
} from './file.ts';
export { parseFilter } from './filter.ts';
export { EMPTY_LEDGER, type InvoiceLedger, readInvoice, readLedger, saveInvoice } from './folder.ts';
export {
  compareBounds,
  EMPTY_RANGE,
  guessNextPeriod,
  labelOf,
  parseBound,
  parsePeriod,
  periodOptions,
} from './period.ts';
export { guessPayerField } from './payer.ts';
export { classifyReject, identifyReject } from './rejects.ts';
export { countOf, type UsageResult, type Warning, warningsIn } from './result.ts';
export { describeSums, findColumns, parseFigures } from './rows.ts';
export { completeQuery, findPosition } from './sequence.ts';
export type { FoldReader, IngestReader, RelayReader, Services } from './services.ts';
export { findHeldRebuild, findUnchecked } from './strict.ts';
export { waitAndQuery, waitForArrivals, waitForEvents } from './wait.ts';
