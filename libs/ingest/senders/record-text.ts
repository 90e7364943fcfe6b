import { Fault } from '@tidemark/kernel';
import { JsonObject, checkJson, readJson } from '@tidemark/wire';
import type { RawRecord } from '../decode.ts';

/** Why a body cannot be embedded in a record; null if it can. Unchecked, it could add members to the record. */
export function jsonProblem(text: string): string | null {
  try {
    checkJson(text);
    return null;
  } catch (thrown) {
    if (thrown instanceof Fault) return thrown.message;
    throw thrown;
  }
}

/** No queue takes a longer record, and reading it would take many times its memory. */
const RECORD_CHARS_MAX = 1024 * 1024;

/** Null for a text that cannot become an event. */
export function objectOrNull(text: string): JsonObject | null {
  try {
    const value = text.length > RECORD_CHARS_MAX ? null : readJson(text);
    return value instanceof JsonObject ? value : null;
  } catch (thrown) {
    if (thrown instanceof Fault) return null;
    throw thrown;
  }
}

/** A record that its format has refused, and that is kept as a reject. */
export const refusedRecord = (text: string, error: string): RawRecord => ({
  kind: 'unreadable',
  error,
  bytes: Buffer.from(text),
});
