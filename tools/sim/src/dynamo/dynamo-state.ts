import type { Scheduler } from '../scheduler/scheduler.ts';
import type { Anomalies } from './anomalies.ts';
import type { Capacity } from './capacity.ts';
import type { Database } from './database.ts';
import type { SimResponse, Request } from './request.ts';
import type { Tokens } from './tokens.ts';
import type { Weather } from './weather.ts';

/** What an explorer may do beside ordering events. Each of these multiplies the schedules. */
export interface Liberties {
  /** Answers of committed transactions that may be lost, over the whole run. */
  lostAnswers: number;
  /** Calls that may be given up before they arrive, and arrive later. */
  lateRequests: number;
  /** A page may take each seq, counted modulo this, at one of two moments. 1: pages are instants. */
  readonly tornSeqs: number;
  /** Whether the answer of a transaction may come later than its visibility. */
  readonly slowAnswers: boolean;
  /** Whether claims become visible by themselves, or with the end of their transaction. */
  readonly slowClaims: boolean;
}

export const noLiberties = (): Liberties => ({
  lostAnswers: 0,
  lateRequests: 0,
  tornSeqs: 1,
  slowAnswers: true,
  slowClaims: false,
});

/** What the operations of the simulated DynamoDB work on. */
export interface DynamoState {
  readonly scheduler: Scheduler;
  readonly database: Database;
  readonly tokens: Tokens;
  readonly capacity: Capacity;
  readonly anomalies: Anomalies;
  readonly liberties: Liberties;
  readonly weather: Weather;
  readonly pageBytesMax: number;
  misfortune(probability: number): boolean;
  answerWrite(request: Request, answer: SimResponse): void;
}
