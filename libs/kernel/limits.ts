/** Limits that several packages must agree on. Limits of one package are defined where they are used. */

/** Relay: body of a push or register, inclusive. */
export const PUSH_BODY_BYTES_MAX = 8 * 1024 * 1024;
/** Relay: ops in one push, inclusive. */
export const PUSH_OPS_MAX = 1000;
/**
 * Relay: ops in one conditional push, inclusive. A transaction of DynamoDB takes no more, and all stores have the same
 * limit.
 */
export const CONDITIONAL_OPS_MAX = 49;
/** Relay: pushes in one request of joined pushes, inclusive. */
export const JOINED_PUSHES_MAX = 100;
/** Relay: body of such a request, inclusive. Larger pushes gain nothing from being joined. */
export const JOINED_BODY_BYTES_MAX = 1024 * 1024;
/** Relay: unknown fields of a pushed op, inclusive; repeated ones count. Ops that are already stored may have more. */
export const OP_EXTRA_MEMBERS_MAX = 1000;
/**
 * Relay: unknown fields of all ops of one push together, inclusive. They are the slowest part of a push to read and
 * write.
 */
export const PUSH_EXTRA_MEMBERS_MAX = 20_000;
/** Relay: body of an announcement, inclusive. */
export const PRESENCE_BODY_BYTES_MAX = 4096;
/** Relay: ops in a page when `limit` is not given. */
export const PULL_OPS_DEFAULT = 500;
/** Relay: a larger `limit` is cut to this. */
export const PULL_OPS_MAX = 10_000;
/** Relay: a page ends at this many bytes of ops, but holds at least one op (RLY-1). */
export const PULL_PAGE_BYTES_MAX = 8 * 1024 * 1024;
/** Ingest: request body, inclusive. */
export const INGEST_BODY_BYTES_MAX = 16 * 1024 * 1024;
/** Ingest: records in one window of reserve, publish, commit (ING-2). */
export const WINDOW_RECORDS_MAX = 256;
/** Ingest: per-record results in an answer; the counts stay exact. */
export const RESULTS_MAX = 10_000;
/** Ingest: records of one request that may fail, inclusive. Each costs far more than its few bytes cost the sender. */
export const FAILED_RECORDS_MAX = 100_000;
/** Nesting depth of any JSON document that is accepted. */
export const JSON_DEPTH_MAX = 512;
/** Fold: UTF-8 bytes of a document's kind or id. It must fit into a path and a page's cursor in any escaping. */
export const DOCUMENT_NAME_BYTES_MAX = 1024;
/** Dedupe: how long a claim is held for its owner. */
export const LEASE_MS_DEFAULT = 30_000;
/** Broker: how long repeats of an idempotency key are dropped. */
export const DUPLICATE_WINDOW_MS = 120_000;
