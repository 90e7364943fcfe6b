import { asFault, Fault, type FaultCode, NO_MORE_CONNECTIONS } from '@tidemark/kernel';

/** How an adapter uses a database, where adapters differ. */
export interface PostgresUse {
  /** The service's setting that names the file with extra CA certificates, for messages. */
  readonly caFileSetting: string;
  /** It relies on the order of texts by their UTF-8 bytes, so another encoding is refused. */
  readonly needsUtf8: boolean;
  /** It writes, so read-only sessions are not kept. */
  readonly writes: boolean;
  /** The code of a write without an answer, whose outcome is `unknown` in any case. Default `unknown_outcome`. */
  readonly unanswered?: FaultCode;
  /** Faults whose text is sent to clients, so it must not name the database or quote it (SEC-2). */
  readonly publicFaults: readonly FaultCode[];
}

/**
 * Where a write failed first: in its transaction, in the COMMIT, at the sync after it, or at the BEGIN while its
 * statements may have run, each in a transaction of its own (`loose`).
 */
export type WriteStage = 'transaction' | 'commit' | 'loose' | 'sync';

/** A write failed after all its statements were sent, the COMMIT too. */
export class WriteFailed extends Error {
  readonly stage: WriteStage;

  constructor(cause: unknown, stage: WriteStage) {
    super('the write failed', { cause });
    this.stage = stage;
  }
}

type Meaning = readonly [code: FaultCode, what: string];

export const READ_ONLY = '25006';
const DENIED: Meaning = ['misconfigured', 'denied a permission'];

/** The meaning of each SQLSTATE, or of its class (the first two characters). */
const STATES: Readonly<Record<string, Meaning>> = {
  '08': ['unavailable', 'lost the connection'],
  '08P01': ['internal', 'reported a protocol error'],
  '0A': ['misconfigured', 'does not support a feature that is needed'],
  '22003': ['unavailable', 'reported a numeric overflow'],
  '22021': ['invalid', 'cannot store a character'],
  '22P05': ['invalid', 'cannot store a character'],
  // Writers take the lock of their stream first. After a conflict with one that does not, a retry finds what it wrote.
  '23505': ['unavailable', 'was written by a program that does not take the stream lock'],
  '25P03': ['unavailable', 'ended an idle transaction'],
  [READ_ONLY]: ['unavailable', 'is read-only at the moment'],
  '28': ['misconfigured', 'rejected the user or the password'],
  // It may be created or restored later.
  '3D000': ['unavailable', 'does not exist'],
  '3F': ['misconfigured', 'has no schema for the tables'],
  '40': ['unavailable', 'aborted a transaction that conflicted with another'],
  '40003': ['unknown_outcome', 'does not know whether a write was committed'],
  '42501': DENIED,
  '42P01': ['misconfigured', 'lacks a table'],
  '42703': ['misconfigured', 'lacks a column'],
  '42883': ['misconfigured', 'lacks a function'],
  '53': ['unavailable', 'is out of resources'],
  '53100': ['disk_full', 'is out of disk space'],
  '54': ['too_large', 'cannot store a value of this size'],
  '55': ['unavailable', 'is in use'],
  '55000': ['unavailable', 'is not in the state that a statement needs'],
  '55P03': ['unavailable', 'timed out waiting for the write of another process'],
  '57': ['unavailable', 'was interrupted'],
  '57014': ['unavailable', 'timed out'],
  '58': ['unavailable', 'cannot read or write its files'],
  F0: ['misconfigured', 'has a broken configuration'],
  XX: ['internal', 'had an internal error'],
  XX001: ['corrupt', 'is damaged'],
  XX002: ['corrupt', 'is damaged'],
};

const OTHER: Meaning = ['internal', 'rejected a statement'];

/** Node's codes for a connection that cannot be made or breaks. pg reports the other cases without a code. */
const CONNECTION: Readonly<Record<string, Meaning>> = {
  ENOTFOUND: ['unavailable', 'cannot be reached: unknown host name'],
  EAI_AGAIN: ['unavailable', 'cannot be reached: DNS does not respond'],
  EACCES: ['misconfigured', 'cannot be reached: permission denied'],
  ERR_TLS_CERT_ALTNAME_INVALID: [
    'misconfigured',
    'has a certificate for another host: connect by the name in it, or, if its CA signs for this server alone, name that CA and set sslmode=verify-ca',
  ],
};

/** What a pooler reports when it cannot reach its server. */
const POOLER = '08P01';

/** The cases of it in which the server was sent nothing. */
const POOLER_WITHOUT_SERVER = /server login has been failing|cannot connect to server|query_wait_timeout/;

const PARAMETER: Meaning = [
  'misconfigured',
  'does not support a parameter of its URL; behind a pooler set a search_path for the user instead (ALTER ROLE ... SET search_path = ...)',
];

const NO_REPLICA_IDENTITY: Meaning = [
  'misconfigured',
  'publishes a table that has no replica identity: start the service once as the owner of the table, or run ALTER TABLE ... REPLICA IDENTITY FULL',
];

/**
 * An error of the server, pg or the network as a Fault that names the database.
 *
 * A write that the server refused was rolled back, so it is not done. Without an answer it may be stored, since all of
 * it was sent (outcome `unknown`).
 */
export function mapError(thrown: unknown, where: string, use: PostgresUse): Fault {
  if (thrown instanceof Fault) return thrown;
  if (thrown instanceof WriteFailed) return mapWrite(thrown, where, use);
  const meaning = isServerError(thrown) ? serverMeaning(thrown) : connectionMeaning(thrown, use);
  if (meaning === null) return asFault(thrown);
  const [code, what] = meaning;
  const message = use.publicFaults.includes(code) ? `Postgres ${what}` : `${where} ${what} (${textOf(thrown)})`;
  const permission = meaning === DENIED ? 'a privilege in Postgres' : undefined;
  return new Fault(code, message, { cause: thrown, permission });
}

/**
 * The fault for an attempt to connect that a full server or pooler has refused, or null for any other error. Supabase's
 * pooler uses XX000 for that, but also for other refusals, so only its text can tell whether it is full.
 */
export function mapFullServer(thrown: unknown, where: string): Fault | null {
  const code = codeOf(thrown);
  const text = textOf(thrown);
  const isFull = code === '53300' || ([POOLER, 'XX000'].includes(code) && /max.?client|EMAXCONN/i.test(text));
  if (!isFull && code !== 'XX000') return null;
  const fix = 'lower RELAY_PG_POOL_MAX, INGEST_PG_POOL_MAX and FOLD_PG_POOL_MAX, or raise its limit';
  const what = isFull ? `${NO_MORE_CONNECTIONS} (${text}):` : `refused a connection (${text}): if it is full,`;
  return new Fault('unavailable', `${where} ${what} ${fix}`, { cause: thrown });
}

function mapWrite({ cause, stage }: WriteFailed, where: string, use: PostgresUse): Fault {
  if (isServerError(cause) && isRolledBack(cause, stage)) return mapError(cause, where, use);
  const message = `${where} did not acknowledge a write, which may be stored (${textOf(cause)})`;
  return new Fault(use.unanswered ?? 'unknown_outcome', message, { outcome: 'unknown', cause });
}

function isRolledBack(refusal: unknown, stage: WriteStage): boolean {
  if (stage === 'sync') return false;
  const code = codeOf(refusal);
  // A server that ends the session, or itself, may have committed before. Its severity may be translated, so only ERROR
  // is certain.
  if (stage === 'commit') return severityOf(refusal) === 'ERROR' && code !== '57014';
  if (code === POOLER && endsSession(refusal)) return POOLER_WITHOUT_SERVER.test((refusal as Error).message);
  return stage === 'transaction';
}

function serverMeaning(thrown: unknown): Meaning {
  const code = codeOf(thrown);
  const isPooler = code === POOLER && endsSession(thrown);
  if (isPooler && (thrown as Error).message.includes('startup parameter')) return PARAMETER;
  // The message may be translated; the name of the server's routine is not.
  if ((thrown as { readonly routine?: string }).routine === 'CheckCmdReplicaIdentity') return NO_REPLICA_IDENTITY;
  return STATES[isPooler ? '08' : code] ?? STATES[code.slice(0, 2)] ?? OTHER;
}

function connectionMeaning(thrown: unknown, { caFileSetting }: PostgresUse): Meaning | null {
  const code = codeOf(thrown);
  const known = CONNECTION[code];
  if (known !== undefined) return known;
  if (isTlsError(code))
    return [
      'misconfigured',
      `has a certificate that is not trusted: put its CA certificate, or itself, into the file of ${caFileSetting}, or set sslmode=no-verify in the URL to encrypt without verifying the server`,
    ];
  return isConnectionError(thrown) ? ['unavailable', 'cannot be reached'] : null;
}

/** The session is over after this error. */
export function endsSession(refusal: unknown): boolean {
  return severityOf(refusal) === 'FATAL' || severityOf(refusal) === 'PANIC';
}

/**
 * The session may repeat this error for as long as it lives, while a new one would succeed. It may be read-only from
 * before a failover, or belong to a replaced user who has lost the tables (42501) or their schema (42P01).
 */
export function needsNewSession(refusal: unknown): boolean {
  return [READ_ONLY, '42501', '42P01'].includes(codeOf(refusal));
}

/** The server, or a pooler, does not let this user in. */
export function refusesLogin(refusal: unknown): boolean {
  const code = codeOf(refusal);
  return code.startsWith('28') || (code === POOLER && /authentication failed/.test((refusal as Error).message));
}

/** The SQLSTATE behind a fault; empty if the server did not cause it. */
export function stateOf(fault: unknown): string {
  const { cause } = asFault(fault);
  return isServerError(cause) ? codeOf(cause) : '';
}

/** The server answered this, to a statement or to the attempt to connect. */
export function isServerError(thrown: unknown): boolean {
  return /^[0-9A-Z]{5}$/.test(codeOf(thrown)) && severityOf(thrown) !== undefined;
}

function isConnectionError(thrown: unknown): boolean {
  if (/^E[A-Z]+$/.test(codeOf(thrown))) return true;
  const message = thrown instanceof Error ? thrown.message : '';
  return /connection|connect|timeout|terminated|pool|SSL/i.test(message);
}

function isTlsError(code: string): boolean {
  return /^(ERR_TLS_|CERT_|UNABLE_TO_|SELF_SIGNED_|DEPTH_ZERO_|ERR_SSL_|HOSTNAME_MISMATCH)/.test(code);
}

function textOf(thrown: unknown): string {
  const text = thrown instanceof Error ? thrown.message : String(thrown);
  const code = codeOf(thrown);
  return (code === '' || text.includes(code) ? text : `${code}: ${text}`).replaceAll('\n', ' ');
}

function codeOf(thrown: unknown): string {
  const code = (thrown as { readonly code?: unknown } | null | undefined)?.code;
  return typeof code === 'string' ? code : '';
}

function severityOf(thrown: unknown): unknown {
  return (thrown as { readonly severity?: unknown } | null | undefined)?.severity;
}
