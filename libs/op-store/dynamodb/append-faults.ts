/** The faults that end an append, each with what became of its ops. */
import { asFault, Fault, type Outcome } from '@tidemark/kernel';
import { planRound, type WaitingOp } from './append-round.ts';
import { Aborted } from './aborted.ts';

const RETRY_AFTER_MS = 1000;

export function noSeqLeft(stream: string, base: bigint): Fault {
  const what = `its counter or newest op is at ${base}, and no seq is left`;
  return new Fault('corrupt', `stream ${JSON.stringify(stream)}: ${what}`);
}

export function assertOneRound(waiting: readonly WaitingOp[], opsMax: number): void {
  const fitting = planRound(waiting, { counter: 0n, base: 0n, flip: null }, opsMax).ops.length;
  if (fitting === waiting.length) return;
  const why = fitting === opsMax ? `RELAY_DYNAMODB_MAX_OPS_PER_ROUND is ${opsMax}` : 'they are too large';
  const what = `a conditional push is one transaction of DynamoDB, which takes only ${fitting} of these ${waiting.length} ops`;
  throw new Fault('too_large', `${what}, because ${why}: nothing was stored`);
}

export function mayBeRepeat(stream: string): Fault {
  const what = 'the head differs, and an op of this push cannot have a claim, so an earlier attempt may have stored it';
  const message = `stream ${JSON.stringify(stream)}: ${what}; pull, and check for its op id`;
  return new Fault('conflict', message, { outcome: 'unknown' });
}

export function refusedRound(stream: string, reasons: string): Fault {
  const message = `stream ${JSON.stringify(stream)}: DynamoDB refused an append (${reasons})`;
  return new Fault('internal', message, { outcome: 'not-done' });
}

export function contended(stream: string, what: string): Fault {
  const message = `stream ${JSON.stringify(stream)}: the append ${what}; too many processes write this stream`;
  return new Fault('unavailable', message, { retryAfterMs: RETRY_AFTER_MS });
}

/**
 * The fault that ended an append, with the outcome of its ops. `mayBeStored`: some unanswered op may be stored.
 * `isPartly`: some ops are answered.
 */
export function endOfAppend(thrown: unknown, mayBeStored: boolean, isPartly: boolean): Fault {
  const fault = thrown instanceof Aborted ? new Fault('deadline', 'the append timed out') : asFault(thrown);
  const { code, message, retryAfterMs } = fault;
  const certain: Outcome = isPartly ? 'partly' : 'not-done';
  const outcome = mayBeStored || fault.outcome === 'unknown' ? 'unknown' : certain;
  return new Fault(code, message, { outcome, cause: fault, ...(retryAfterMs === undefined ? {} : { retryAfterMs }) });
}
