import { hash } from 'node:crypto';
import { Fault, LruMap, lowest } from '@tidemark/kernel';
import { type OpStore, readEmitStarts, readEnd } from '@tidemark/op-store';
import { PARTITIONS_MAX, emitStartsName, emitStartsOp, withoutPartition } from '@tidemark/wire';
import { type EmittedTablesOptions, openToAppend } from './emitted-tables.ts';

export interface LoggedStartsOptions extends Omit<EmittedTablesOptions, 'layouts'> {
  readonly opStore: Pick<OpStore, 'ends' | 'readAhead'>;
}

const KNOWN_MAX = 10_000;

/**
 * Keeps in the log from which event on each projection emits, so that views which are empty or far behind repeat no
 * history (PRJ-5). A start only rises. Seqs continue after an erasure, so an erasure leaves the starts alone.
 */
export class LoggedStarts {
  readonly #options: LoggedStartsOptions;
  readonly #known = new LruMap<string, bigint>(KNOWN_MAX);

  constructor(options: LoggedStartsOptions) {
    this.#options = options;
  }

  /** Whether this process has seen that start, or a later one, in the log. */
  has(stream: string, kind: string, start: bigint): boolean {
    return (this.#known.get(this.#nameInTimeline(stream, kind)) ?? 0n) >= start;
  }

  /** It is idempotent, and needs the right to append only if the log lacks the start. */
  async raise(stream: string, kind: string, start: bigint): Promise<void> {
    const known = this.#nameInTimeline(stream, kind);
    // Views can be ahead of a log that has lost commits, whose seqs are then given to new events.
    const first = lowest(start, (await readEnd(this.#options.opStore, stream)).head + 1n);
    await this.#raiseEntry(stream, nameOf(stream, kind), first);
    this.#known.set(known, start);
  }

  /** Notes that the voids of this revision of the table's file are told completely. */
  noteTold(stream: string, kind: string, revision: number): Promise<void> {
    return this.#raiseEntry(stream, nameOfTold(stream, kind), BigInt(revision));
  }

  /** Returns the highest revision whose voids any fold has told, or null. */
  async readTold(stream: string, kind: string): Promise<number | null> {
    const { starts } = await readEmitStarts(this.#options.opStore, withoutPartition(stream));
    const told = starts.get(nameOfTold(stream, kind));
    return told === undefined ? null : Number(told);
  }

  async #raiseEntry(stream: string, name: string, value: bigint): Promise<void> {
    const { opStore, clock } = this.#options;
    const table = withoutPartition(stream);
    // All partitions of a table may come here at once, and each conflict means that one of them has succeeded.
    for (let conflicts = 0; conflicts <= PARTITIONS_MAX; conflicts++) {
      const { starts, head } = await readEmitStarts(opStore, table);
      if ((starts.get(name) ?? 0n) >= value) return;
      starts.set(name, value);
      const opId = hash('sha256', `${head} ${name} ${value}`).slice(0, 32);
      const op = emitStartsOp(opId, starts, head + 1n, new Date(clock.now()).toISOString());
      const log = await openToAppend(this.#options);
      await log.appendIf(emitStartsName(table), [op], head);
    }
    throw new Fault('unavailable', `other workers are changing ${emitStartsName(table)}`);
  }

  /** A restore may have lost a start. */
  #nameInTimeline(stream: string, kind: string): string {
    return `${nameOf(stream, kind)} ${this.#options.timelines?.base}`;
  }
}

/** Returns 0 if the log has no start of the projection in that stream. */
export async function readLoggedStart(
  opStore: LoggedStartsOptions['opStore'],
  stream: string,
  kind: string,
): Promise<bigint> {
  const { starts } = await readEmitStarts(opStore, withoutPartition(stream));
  return starts.get(nameOf(stream, kind)) ?? 0n;
}

/** Stored starts depend on these two, so they must never change. */
const nameOf = (stream: string, kind: string): string => `${stream} ${kind}`;

const nameOfTold = (stream: string, kind: string): string => `${nameOf(stream, kind)} voids`;
