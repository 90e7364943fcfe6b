import type { Engine } from './engine.ts';
import type { Guardian } from './held.ts';

/** Says what begins now. */
export type Step = (line: string) => void;

/** What the launcher has and this package needs. */
export interface Hands {
  say(line: string): void;
  complain(line: string): void;
  /** Makes the tables of the services on a stand-in for DynamoDB. */
  makeTables(endpoint: string): Promise<void>;
  /** Aborts when somebody wants to stop. */
  readonly stop: AbortSignal;
}

export interface ComposeHands extends Hands {
  /** Plays the demo of `npm start -- --demo` against services that run. */
  playDemo(urls: Readonly<Record<'relay' | 'ingest' | 'fold', string>>): Promise<number>;
}

/** What a test of images has, beside its hands. */
export interface Bench {
  readonly engine: Engine;
  /** Takes down what the test starts. */
  readonly guardian: Guardian;
  readonly step: Step;
  /** Resolves when the engine has the images of databases and brokers, if it cannot pull them. */
  readonly servers: Promise<unknown>;
}
