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
