import { type CreateTableCommandInput, DescribeTableCommand, type TableDescription } from '@aws-sdk/client-dynamodb';
import { Fault, type Logger, type Random, type Sleeper, backoffMs } from '@tidemark/kernel';
import type { DynamoClient } from './client.ts';
import { cancellationReasons, faultOf, nameOf, tableCalled, THROTTLED_REASONS } from './errors.ts';
import { keyText } from './tables.ts';

export interface ProbeWaits {
  readonly sleeper: Sleeper;
  readonly random: Random;
  /** A source of credentials that may start late, as the agent of a container does: it is waited for. */
  readonly credentialsSource?: string | undefined;
  readonly log?: Pick<Logger, 'warn'>;
}

export interface ProbedTable {
  /** The service's setting that names the table. */
  readonly setting: string;
  readonly definition: CreateTableCommandInput;
  readonly rights: readonly Right[];
}

/** A call that fails when its actions are not allowed, and changes nothing in any case. */
export interface Right {
  /** The actions, as a policy names them. */
  readonly actions: string;
  use(client: DynamoClient, table: string): Promise<unknown>;
}

export interface ProbeResult {
  /** One line for each problem, beginning with the setting. It is empty if the table can be used. */
  readonly problems: readonly string[];
  /** Null if the table does not exist, has another key, or may not be described. */
  readonly table: TableDescription | null;
}

/**
 * Checks whether a service can work on a table, without writing anything: it exists, is active, has the right key, and
 * every right is granted. Throws `unavailable` when DynamoDB does not answer.
 */
export async function probeTable(
  options: ProbeWaits & { readonly client: DynamoClient },
  { setting, definition, rights }: ProbedTable,
): Promise<ProbeResult> {
  const name = definition.TableName ?? '';
  const shape = await tableShape(options, definition);
  const problems = shape.kind === 'fit' ? [] : [shape.problem];
  // A table that does not exist denies everything, with less helpful messages.
  if (shape.kind !== 'unfit')
    problems.push(
      ...(await missingRights(
        options,
        `the table "${name}"`,
        rights.map(({ actions, use }) => ({ actions, use: () => use(options.client, name) })),
      )),
    );
  return {
    problems: [...new Set(problems)].map((problem) => `${setting}: ${problem}`),
    table: shape.kind === 'fit' ? shape.table : null,
  };
}

/** Throws `misconfigured` with every problem, so that a wrong deployment fails at its start. */
export function refuseProblems(problems: readonly string[]): void {
  if (problems.length > 0) throw new Fault('misconfigured', problems.join('; '));
}

/** A line for each right that is missing on `called`, such as `the table "ops"`. */
export async function missingRights(
  waits: ProbeWaits,
  called: string,
  rights: readonly { readonly actions: string; use(): Promise<unknown> }[],
): Promise<string[]> {
  const problems: string[] = [];
  for (const { actions, use } of rights) {
    const problem = await retryThrottled(waits, called, async () => {
      try {
        await use();
        return null;
      } catch (thrown) {
        if (isAllowed(thrown, called)) return null;
        const denied = denial(thrown, actions, called);
        if (denied === null) throw thrown;
        return denied;
      }
    });
    if (problem !== null) problems.push(problem);
  }
  // A KMS key that may not be used denies everything with the same message.
  return [...new Set(problems)];
}

/**
 * Whether a write got as far as its condition, which never holds: DynamoDB checks rights before. A transaction may also
 * meet the probe of another process there. Throws `unavailable` for a transaction that was throttled before.
 */
function isAllowed(thrown: unknown, called: string): boolean {
  if (nameOf(thrown) === 'ConditionalCheckFailedException') return true;
  const reasons = cancellationReasons(thrown);
  if (reasons.some(({ Code }) => THROTTLED_REASONS.has(Code ?? '')))
    throw new Fault('unavailable', `${called} is throttled`);
  return reasons.some(({ Code = '' }) => /^(ConditionalCheckFailed|TransactionConflict)$/.test(Code));
}

/** A throttled call is repeated: a deployment starts all its services at once. */
export const PROBE_ATTEMPTS_MAX = 8;
const BACKOFF = { baseMs: 100, ceilingMs: 5000 };
/**
 * While many containers start, the agent that gives them credentials may take about a minute. The SDK itself waits some
 * seconds each time, so the attempts take about three minutes if the agent hangs.
 */
const CREDENTIALS_ATTEMPTS_MAX = 12;

/**
 * Repeats a call that is `unavailable`, PROBE_ATTEMPTS_MAX attempts in all, and for about a minute one that waits for
 * credentials. Rejects with a Fault whose message calls the target `called`.
 */
export async function retryThrottled<T>(waits: ProbeWaits, called: string, call: () => Promise<T>): Promise<T> {
  const { sleeper, random, credentialsSource, log } = waits;
  for (let attempt = 1; ; attempt++) {
    try {
      return await call();
    } catch (thrown) {
      const missing = missingCredentials(thrown, credentialsSource);
      if (missing !== null && (credentialsSource === undefined || attempt >= CREDENTIALS_ATTEMPTS_MAX)) throw missing;
      const fault = faultOf(thrown, called);
      if (missing !== null && attempt === 1) log?.warn({ source: credentialsSource }, 'waiting for AWS credentials');
      if (missing === null && (fault.code !== 'unavailable' || attempt >= PROBE_ATTEMPTS_MAX)) throw fault;
    }
    await sleeper.sleep(backoffMs(attempt - 1, BACKOFF, random));
  }
}

/** Why there are no credentials, and where to set them; null when the error is another one. */
export function missingCredentials(thrown: unknown, source: string | undefined): Fault | null {
  if (nameOf(thrown) !== 'CredentialsProviderError') return null;
  const { message } = thrown as Error;
  const ways = 'AWS_ACCESS_KEY_ID with AWS_SECRET_ACCESS_KEY, AWS_PROFILE, or a role of the container or machine';
  const what =
    source === undefined
      ? `no AWS credentials were found: set ${ways}`
      : `no AWS credentials: the source that ${source} names does not provide any`;
  return new Fault('misconfigured', `${what} (${message})`, { cause: thrown });
}

/** `unfit`: the table does not exist, or has another key. `unknown`: describing it is not allowed. */
export type Shape =
  | { readonly kind: 'fit'; readonly table: TableDescription }
  | { readonly kind: 'unfit' | 'unknown'; readonly problem: string; readonly isAbsent?: true };

const RECHECK_MS = 2000;

/**
 * Like shapeOf, repeated while it is throttled. DynamoDB may not find a table that was created a moment ago, so a
 * missing one is looked up twice.
 */
export async function tableShape(
  options: ProbeWaits & { readonly client: DynamoClient },
  wanted: CreateTableCommandInput,
): Promise<Shape> {
  const describe = (): Promise<Shape> =>
    retryThrottled(options, tableCalled(wanted.TableName ?? ''), () => shapeOf(options.client, wanted));
  const shape = await describe();
  if (shape.kind === 'fit' || !shape.isAbsent) return shape;
  await options.sleeper.sleep(RECHECK_MS);
  return describe();
}

/** The KMS key of the table cannot be used. This lasts until an operator acts. */
const KEYLESS = ['INACCESSIBLE_ENCRYPTION_CREDENTIALS', 'ARCHIVING', 'ARCHIVED'];

/** Whether the table exists, is active and has the wanted key. Rejects with `unavailable` while it is not active. */
export async function shapeOf(client: DynamoClient, wanted: CreateTableCommandInput): Promise<Shape> {
  const name = wanted.TableName ?? '';
  let status = '';
  try {
    const { Table: table = {} } = await client.send(new DescribeTableCommand({ TableName: name }));
    const [has, needs] = [keyText(table), keyText(wanted)];
    if (has !== needs)
      return { kind: 'unfit', problem: `the table "${name}" has the key (${has}), and needs (${needs})` };
    status = table.TableStatus ?? 'no status';
    if (status === 'ACTIVE' || status === 'UPDATING') return { kind: 'fit', table };
    if (KEYLESS.includes(status))
      return { kind: 'unfit', problem: `the table "${name}" is ${status}: DynamoDB cannot use its KMS key` };
  } catch (thrown) {
    if (nameOf(thrown) === 'ResourceNotFoundException')
      return { kind: 'unfit', problem: `there is no table "${name}" (create it, or check the region)`, isAbsent: true };
    const problem = denial(thrown, 'dynamodb:DescribeTable', `the table "${name}"`);
    if (problem !== null) return { kind: 'unknown', problem };
    throw thrown;
  }
  throw new Fault('unavailable', `the table "${name}" is not active yet (${status})`);
}

/**
 * Returns one line that says what was denied, or null for any other error. DynamoDB names the denied action in its
 * message, and the reason when it is more than a missing grant. Other messages, such as those of KMS, are kept whole:
 * the action alone would point to rights that are granted. `actions` are those of the call, for messages that name
 * none.
 */
export function denial(thrown: unknown, actions: string, called: string): string | null {
  if (nameOf(thrown) !== 'AccessDeniedException') return null;
  const { message } = thrown as Error;
  if (/\bKMS/i.test(message)) return `the KMS key of ${called} may not be used (${message})`;
  const action = /dynamodb:\w+/.exec(message)?.[0];
  const why =
    action === undefined
      ? ` (${message})`
      : (/ (?:because (?!no identity-based policy)|with an explicit deny).*/s.exec(message)?.[0] ?? '');
  return `${action ?? actions} is not allowed on ${called}${why}`;
}
