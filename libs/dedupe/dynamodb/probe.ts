import {
  BatchWriteItemCommand,
  DeleteItemCommand,
  DescribeTableCommand,
  DescribeTimeToLiveCommand,
  PutItemCommand,
} from '@aws-sdk/client-dynamodb';
import { denial, keyText, missingCredentials, nameOf, type ProbeWaits } from '@tidemark/driver/dynamodb';
import { asFault, backoffMs, Fault, type Logger } from '@tidemark/kernel';
import { gravestOf, type TableCalls } from './calls.ts';
import { dedupeTableDefinition, TTL_ATTRIBUTE } from './table.ts';

export interface ProbeOptions extends ProbeWaits {
  /** Makes the probe's own calls. */
  readonly calls: TableCalls;
  readonly log: Pick<Logger, 'info' | 'warn'>;
}

const WAIT_MS_MIN = 1000;
const BACKOFF = { baseMs: 1000, ceilingMs: 29_000 };

/**
 * Whether the table can be used. A table that is throttled or cannot be reached does not keep the service from
 * starting: it is probed again in the background, every 1 to 30 s, and until that succeeds every call gets the fault of
 * the last probe.
 */
export class TableProbe {
  readonly #options: ProbeOptions;
  readonly #stopping = new AbortController();
  #fault: Fault | undefined;
  #running: Promise<void> = Promise.resolve();

  private constructor(options: ProbeOptions) {
    this.#options = options;
  }

  /** Rejects when the table cannot be used, and a retry would not help. */
  static async start(options: ProbeOptions): Promise<TableProbe> {
    const probe = new TableProbe(options);
    await probe.#probe();
    if (probe.#fault === undefined) return probe;
    if (probe.#fault.code !== 'unavailable') throw probe.#fault;
    options.log.warn({ reason: probe.#fault.message }, 'the dedupe table cannot be used yet, and will be retried');
    probe.#running = probe.#repeat();
    return probe;
  }

  assertPassed(): void {
    if (this.#fault) throw this.#fault;
  }

  stop(): Promise<void> {
    this.#stopping.abort();
    return this.#running;
  }

  async #repeat(): Promise<void> {
    const { sleeper, random, log } = this.#options;
    const { signal } = this.#stopping;
    for (let attempt = 0; this.#fault; attempt++) {
      await sleeper.sleep(WAIT_MS_MIN + backoffMs(attempt, BACKOFF, random), signal);
      if (signal.aborted) return;
      await this.#probe();
    }
    log.info({}, 'the dedupe table can be used now');
  }

  async #probe(): Promise<void> {
    const { calls, log, credentialsSource } = this.#options;
    this.#fault = await probeTable(calls, log).then(
      () => undefined,
      (thrown: unknown) => {
        const missing = missingCredentials(asFault(thrown).cause, credentialsSource);
        return credentialsSource === undefined && missing !== null ? missing : asFault(thrown);
      },
    );
  }
}

/** No stored key equals it: those contain two slashes. */
const NO_ID = { pk: { S: '!probe' } };
const NEVER = 'attribute_exists(pk) AND attribute_not_exists(pk)';

/**
 * Checks whether this store can work on the table, without writing anything: it exists, is active and has the right
 * key, and every right that the calls need is granted. Throws `misconfigured` if not, and `unavailable` when that
 * cannot be checked now. A TTL that is off, or on another attribute, only causes a warning: expired ids are ignored
 * anyway, but never deleted.
 */
async function probeTable(calls: TableCalls, log: Pick<Logger, 'info' | 'warn'>): Promise<void> {
  await checkKey(calls);
  const checks = await Promise.allSettled([
    checkTtl(calls, log),
    putNothing(calls),
    pingTable(calls),
    writeNothing(calls),
  ]);
  const faults = checks.flatMap((check) => (check.status === 'rejected' ? [asFault(check.reason)] : []));
  const denials = faults.filter(isDenial);
  if (denials.length > 0) throw denialOf(calls.table, denials);
  const fault = gravestOf(faults);
  if (fault) throw fault;
}

async function checkKey(calls: TableCalls): Promise<void> {
  const { table } = calls;
  const command = new DescribeTableCommand({ TableName: table });
  const response = await calls.send('describe_table', command, 'not-done').catch((thrown: unknown) => {
    throw isDenial(asFault(thrown)) ? denialOf(table, [asFault(thrown)]) : thrown;
  });
  const described = response.kind === 'done' ? (response.output.Table ?? {}) : {};
  const [has, needs] = [keyText(described), keyText(dedupeTableDefinition(table))];
  if (has !== needs)
    throw new Fault('misconfigured', `the dedupe table "${table}" has the key (${has}), and needs (${needs})`);
  const status = described.TableStatus;
  if (status !== 'ACTIVE' && status !== 'UPDATING')
    throw new Fault('unavailable', `the dedupe table "${table}" is not active (${status})`);
}

async function checkTtl(calls: TableCalls, log: Pick<Logger, 'info' | 'warn'>): Promise<void> {
  const { table } = calls;
  const command = new DescribeTimeToLiveCommand({ TableName: table });
  const response = await calls.send('describe_time_to_live', command, 'not-done');
  const ttl = response.kind === 'done' ? response.output.TimeToLiveDescription : undefined;
  const isOn = ttl?.TimeToLiveStatus === 'ENABLED' || ttl?.TimeToLiveStatus === 'ENABLING';
  if (isOn && ttl?.AttributeName === TTL_ATTRIBUTE) return;
  log.warn(
    { table, status: ttl?.TimeToLiveStatus, attribute: ttl?.AttributeName },
    `the dedupe table has no TTL on "${TTL_ATTRIBUTE}": expired ids are ignored, but never deleted`,
  );
}

async function putNothing(calls: TableCalls): Promise<void> {
  const command = new PutItemCommand({ TableName: calls.table, Item: NO_ID, ConditionExpression: NEVER });
  await calls.send('put_item', command, 'not-done');
}

/**
 * Resolves when the table answers a release. It releases a claim that does not exist, which costs a write unit and
 * writes nothing.
 */
export async function pingTable(calls: TableCalls): Promise<void> {
  const command = new DeleteItemCommand({ TableName: calls.table, Key: NO_ID, ConditionExpression: NEVER });
  await calls.send('delete_item', command, 'not-done');
}

/** A batch takes no condition, so this one deletes an item that never exists. */
async function writeNothing(calls: TableCalls): Promise<void> {
  const RequestItems = { [calls.table]: [{ DeleteRequest: { Key: NO_ID } }] };
  await calls.send('batch_write_item', new BatchWriteItemCommand({ RequestItems }), 'not-done');
}

function isDenial({ cause }: Fault): boolean {
  return nameOf(cause) === 'AccessDeniedException';
}

function denialOf(table: string, denials: readonly Fault[]): Fault {
  const lineOf = ({ cause }: Fault) => `INGEST_DEDUPE_TABLE: ${denial(cause, 'an action', `the table "${table}"`)}`;
  const problems = new Set(denials.map(lineOf));
  return new Fault('misconfigured', [...problems].sort().join('; '), { cause: gravestOf(denials)?.cause });
}
