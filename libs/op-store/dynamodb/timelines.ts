import { DescribeTableCommand, UpdateItemCommand } from '@aws-sdk/client-dynamodb';
import { mapError, mapWriteError } from '@tidemark/driver/dynamodb';
import { asFault, type Clock, Fault, type Logger, type Sleeper, withTimeout } from '@tidemark/kernel';
import { decodeState, type LogLifetime, NEW_LOG, withTimeline } from '../lifetime.ts';
import { assertUnmoved, type MoveMark } from '../transfer.ts';
import { Items, keyOf, LOG, OLDER_PROBE, stateIn } from './items.ts';
import { COUNTER_SEQ, type Item, itemKey, TRUNCATED_THROUGH } from './op-row.ts';
import type { OpsTable } from './ops-table.ts';

export interface TimelineOptions {
  readonly table: OpsTable;
  /** Null if this process is no relay. It then takes the name from the ops table, and begins no timeline. */
  readonly registryTable: string | null;
  readonly clock: Clock;
  readonly sleeper: Sleeper;
  readonly log: Pick<Logger, 'info' | 'warn'>;
}

interface StoredLog extends LogLifetime {
  /** The ids of the tables in which the newest timeline began. A restored table has another id. */
  readonly opsId: string;
  readonly registryId: string | null;
  /** A timeline is about to begin, and no round may be sent. */
  readonly isPaused: boolean;
}

/**
 * What the ops table says of itself: the ids of both tables when a relay first used them, and the registry's name once
 * it has a lifetime.
 */
interface Label {
  readonly opsId: string | undefined;
  readonly registryId?: string | undefined;
  readonly registryTable: string | undefined;
}

export const LOG_KEY = keyOf(LOG, 'timelines');
export const LABEL_KEY = itemKey(LOG, COUNTER_SEQ);
/**
 * Version 0.1.0 knows no timelines, and would give old seqs again. Its readiness check reads this counter, and fails at
 * the text.
 */
export const NOT_FOR_OLDER = {
  ...itemKey(OLDER_PROBE, COUNTER_SEQ),
  [TRUNCATED_THROUGH]: { S: 'this log was restored, and needs a newer version than 0.1.0' },
};

/** The label also has the part of the log in a move, because every relay reads it before it appends. */
export function markIn(label: Item | undefined): MoveMark | null {
  const [text, version] = [label?.['move_mark']?.S, label?.['move_version']?.N];
  if (text === undefined || version === undefined) return null;
  return { ...(decodeState(text) as MoveMark), version: BigInt(version) };
}

/** A round is sent only this soon after the base was read. Relays read it every 10 s anyway. */
const FRESH_MS = 12_000;
/** The pause is longer than FRESH_MS and the 15 s of a call together. */
export const PAUSE_SECS = 30;
/** How long appends wait for DescribeTable, once it has answered. It is not as available as reads and writes are. */
const DESCRIBE_MS = 1000;

/**
 * What is known of the whole log, and the base above which appends take their seqs (LIF-12).
 *
 * Readers pass all missing seqs up to a base, so no relay may still write there. On a restored table none can: each
 * sees the new table id before its first round. Any other timeline pauses appends first, until every relay has had to
 * look again. A condition in each round would need no clock, but would make the rounds of all streams conflict.
 */
export class LogState {
  readonly #options: TimelineOptions;
  #registry: Items | null = null;
  #opsId: string | null = null;
  #seenBase = 0n;
  #known: { readonly base: bigint; readonly readAtMs: number } | null = null;
  /** When the last read of the label began that found the log open for writes. */
  #unmovedAtMs = -Infinity;
  #refreshing: Promise<unknown> | null = null;

  constructor(options: TimelineOptions) {
    this.#options = options;
  }

  /** True if this process has seen the lifetime enabled. */
  get isEnabled(): boolean {
    return this.#registry !== null;
  }

  /** The highest that this process has read. */
  get seenBase(): bigint {
    return this.#seenBase;
  }

  /**
   * Repeats reads during which a new base was seen. It proves nothing about a Query that is older: a round may have
   * been half visible then.
   */
  async inOneTimeline<T>(reads: () => Promise<T>): Promise<T> {
    const base = this.#seenBase;
    const result = await reads();
    return this.#seenBase === base ? result : this.inOneTimeline(reads);
  }

  /** Null if the log has no lifetime. */
  async registry(): Promise<Items | null> {
    if (this.#registry === null) await this.read();
    return this.#registry;
  }

  async read(): Promise<StoredLog | null> {
    const registry = this.#registry ?? this.#items(await this.registryTable());
    const item = await registry?.get(LOG_KEY);
    if (item === undefined) return null;
    this.#registry = registry;
    const log = { ...NEW_LOG, ...stateIn<StoredLog>(item) };
    for (const base of log.bases) if (base > this.#seenBase) this.#seenBase = base;
    return log;
  }

  /** Null if a reader needs none. */
  async registryTable(): Promise<string | null> {
    const { table, registryTable } = this.#options;
    if (registryTable !== null) return registryTable;
    const label = await this.#label();
    if (label.registryTable === undefined) return null;
    // Until a relay has started on a restored table, its label names the registry of the original.
    if (label.opsId !== (await this.#idOf(table.name)))
      throw new Fault('unavailable', `the table "${table.name}" was restored: start a relay on it first`);
    return label.registryTable;
  }

  async save(log: LogLifetime | StoredLog): Promise<boolean> {
    return (this.#registry ?? this.#items(await this.registryTable()))!.save(LOG_KEY, log);
  }

  async enable(): Promise<void> {
    const { log, opsId } = await this.#look();
    if (log.version > 0n) return;
    const registryId = await this.#registryFor(log, opsId);
    await this.save(log.opsId === opsId ? { ...log, registryId } : log);
    if (log.opsId === opsId) await this.#setLabel({ opsId, registryTable: this.#options.registryTable! });
  }

  /** Call this right before any write other than a round. Throws the faults of the function `assertUnmoved`. */
  async assertUnmoved(): Promise<void> {
    if (this.#options.clock.monotonic() - this.#unmovedAtMs >= FRESH_MS) await this.#label();
  }

  /** Returns the base for a round that is sent at once. */
  async base(): Promise<bigint> {
    for (let looks = 0; ; looks++) {
      const known = this.#known;
      if (known !== null && this.#options.clock.monotonic() - known.readAtMs < FRESH_MS) return known.base;
      if (looks === 2) throw new Fault('unavailable', `DynamoDB took over ${FRESH_MS} ms to return the log's timeline`);
      await (this.#refreshing ??= this.begin().finally(() => (this.#refreshing = null)));
    }
  }

  /** See LifetimeStore.beginTimeline. Also ends a pause that another relay has begun, which may have died. */
  async begin(wanted?: (log: LogLifetime) => Partial<LogLifetime> | null): Promise<boolean> {
    const { clock, registryTable } = this.#options;
    for (let hasBegun = false, pausedAt = -1; ;) {
      const readAtMs = clock.monotonic();
      const { log, label, opsId } = await this.#look();
      if (registryTable === null) return this.#follow(log, opsId, readAtMs);
      const changes = log.version > 0n && !hasBegun ? wanted?.(log) : null;
      if (log.opsId === opsId && !log.isPaused && !changes) {
        const right = { opsId, registryTable: log.version > 0n ? registryTable : undefined };
        if (label.opsId !== opsId || label.registryTable !== right.registryTable) await this.#setLabel(right);
        this.#known = { base: log.bases.at(-1) ?? 0n, readAtMs };
        return hasBegun;
      }
      const next = withTimeline({ ...log, ...changes }, clock.now());
      if (log.opsId !== opsId || pausedAt === log.bases.length) {
        const registryId = await this.#registryFor(log, opsId);
        await this.#items(this.#options.table.name)?.put(NOT_FOR_OLDER);
        if (await this.save({ ...next, opsId, registryId, isPaused: false })) hasBegun = true;
      } else if (log.isPaused || (await this.save({ ...log, isPaused: true }))) {
        pausedAt = await this.#pause(log.bases.length);
      }
    }
  }

  /** Takes the base of the timeline that relays have begun. */
  #follow(log: StoredLog, opsId: string, readAtMs: number): false {
    const { name } = this.#options.table;
    if (log.opsId !== opsId)
      throw new Fault('unavailable', `the table "${name}" was restored: start a relay on it first`);
    if (log.isPaused) throw new Fault('unavailable', 'a relay is beginning a new timeline');
    this.#known = { base: log.bases.at(-1) ?? 0n, readAtMs };
    return false;
  }

  /** Waits for the whole pause, or until another relay has ended it. */
  async #pause(timelines: number): Promise<number> {
    const { log, sleeper } = this.#options;
    this.#known = null;
    log.warn({}, `a new timeline begins: appends wait ${PAUSE_SECS} s, until all relays know it`);
    for (let secs = 0; secs < PAUSE_SECS && (await this.read())?.bases.length === timelines; secs++)
      await sleeper.sleep(1000);
    return timelines;
  }

  /** The label is read before the log, because it is written after it. */
  async #look(): Promise<{ readonly log: StoredLog; readonly label: Label; readonly opsId: string }> {
    const [opsId, label] = await Promise.all([this.#currentOpsId(), this.#label()]);
    const log = await this.read();
    if (log === null && label.registryTable !== undefined)
      throw this.#mismatch(`lacks the floors and timelines that "${label.registryTable}" had`);
    const ids = { opsId: label.opsId ?? opsId, registryId: label.registryId ?? null };
    return { opsId, label, log: log ?? { ...NEW_LOG, ...ids, isPaused: false } };
  }

  /** Appends go on while tables cannot be described, unless this one was seen to be gone. */
  async #currentOpsId(): Promise<string> {
    const described = this.#describe();
    if (this.#opsId === null) return described;
    await withTimeout(this.#options.sleeper, DESCRIBE_MS, described);
    return this.#opsId ?? described;
  }

  async #describe(): Promise<string> {
    try {
      return (this.#opsId = await this.#idOf(this.#options.table.name));
    } catch (thrown) {
      if (asFault(thrown).code !== 'unavailable') this.#opsId = null;
      if (this.#opsId === null) throw thrown;
      return this.#opsId;
    }
  }

  /**
   * Returns the registry's id. A copy that wrote to the registry of its original would stop the appends of the
   * original.
   */
  async #registryFor(log: StoredLog, opsId: string): Promise<string> {
    const id = await this.#idOf(this.#options.registryTable!);
    if (log.opsId !== opsId && log.registryId === id) throw this.#mismatch('belongs to another ops table');
    return id;
  }

  /** DynamoDB Local gives its tables no id. */
  async #idOf(TableName: string): Promise<string> {
    const { Table } = await this.#options.table.client.send(new DescribeTableCommand({ TableName })).catch((thrown) => {
      throw mapError(thrown, TableName);
    });
    return Table?.TableId ?? `${TableName} ${Table?.CreationDateTime?.toISOString()}`;
  }

  /** Refuses a log that is sealed or half filled. */
  async #label(): Promise<Label> {
    const readAtMs = this.#options.clock.monotonic();
    const item = await this.#items(this.#options.table.name)
      ?.get(LABEL_KEY)
      .catch((thrown: unknown) => {
        if (asFault(thrown).code !== 'unavailable') this.#opsId = null;
        throw thrown;
      });
    assertUnmoved(markIn(item));
    this.#unmovedAtMs = readAtMs;
    return {
      opsId: item?.['table_id']?.S,
      registryId: item?.['registry_id']?.S,
      registryTable: item?.['registry_table']?.S,
    };
  }

  async #setLabel({ opsId, registryTable }: Label & { readonly opsId: string }): Promise<void> {
    const { client, name } = this.#options.table;
    const ids = { ':id': { S: opsId }, ':registryId': { S: await this.#idOf(this.#options.registryTable!) } };
    const command = new UpdateItemCommand({
      TableName: name,
      Key: LABEL_KEY,
      UpdateExpression: `SET table_id = :id, registry_id = :registryId${registryTable ? ', registry_table = :registry' : ''}`,
      ExpressionAttributeValues: { ...ids, ...(registryTable && { ':registry': { S: registryTable } }) },
    });
    await client.send(command).catch((thrown: unknown) => {
      throw mapWriteError(thrown, name);
    });
  }

  #items(table: string | null): Items | null {
    return table === null ? null : new Items(this.#options.table.client, table);
  }

  #mismatch(what: string): Fault {
    const { table, registryTable } = this.#options;
    const fix = `use the registry that was created or restored together with "${table.name}"`;
    return new Fault('misconfigured', `RELAY_DYNAMODB_REGISTRY_TABLE: the table "${registryTable}" ${what}: ${fix}`);
  }
}
