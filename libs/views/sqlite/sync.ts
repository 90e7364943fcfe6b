import type { Views } from '../port.ts';

/** Methods of Views as SQLite runs them: synchronously. */
export type Sync<Name extends Exclude<keyof Views, 'overwriteRemoved' | 'flush' | 'openRoster' | 'backfillSeqBounds'>> =
  {
    readonly [Each in Name]: (...given: Parameters<Views[Each]>) => Awaited<ReturnType<Views[Each]>>;
  };
