/** An event of a table of rejects. */
export interface Reject {
  /** 64 hex digits, which the retries of the record share. */
  readonly id: string;
  /** Why the record was not stored. */
  readonly error: string;
  /** The record as it was sent, or its beginning. */
  readonly text: string;
  /** The size of the whole record. */
  readonly bytes: number;
}

const REJECT = /^\{"id":"[0-9a-f]{64}","error":"(?:[^"\\]|\\.)*","text":"/;

/** Returns null for any other record, as of a real table that has the name of rejects. */
export function parseReject(record: string): Reject | null {
  try {
    return REJECT.test(record) ? (JSON.parse(record) as Reject) : null;
  } catch {
    return null;
  }
}
