import type { IncomingHttpHeaders } from 'node:http';
import type { Sleeper } from '@tidemark/kernel';
import type { AuthWarning } from '@tidemark/wire/responses';
import { z } from 'zod';

export const ACTIONS = ['read', 'write', 'observe', 'admin', 'query', 'insert'] as const;
/**
 * `observe` shows names, counts and lag, but no content. `query` shows the caller's own groups of a total. `insert`
 * posts to ingest, where the rules of a table apply. `admin` includes `observe`, `read` includes `query`, `write`
 * includes `insert`, and no other action includes another.
 */
export type Action = (typeof ACTIONS)[number];

/** Stands in place of a stream if a right to any stream is enough. */
export const SOME_STREAM = Symbol('some stream');

/** Stands in place of a tenant if a right in any tenant is enough. */
export const SOME_TENANT = Symbol('some tenant');

/** The right that a request requires. */
export interface Need {
  readonly action: Action;
  /** Null if the request concerns no tenant, or all of them. */
  readonly tenant: string | typeof SOME_TENANT | null;
  /** Null if the request concerns all streams. */
  readonly stream: string | typeof SOME_STREAM | null;
}

/** A right of a caller. Streams may be given by a prefix: `acme.*`. */
export interface Grant {
  readonly actions: readonly Action[];
  readonly tenants: '*' | readonly string[];
  readonly streams: '*' | readonly string[];
}

/** What is known of a request before its body arrives. Parameters are percent-decoded. */
export interface RouteRequest {
  readonly method: string;
  /** The route as it was declared, such as `/streams/:stream/ops`. */
  readonly route: string;
  readonly params: Readonly<Record<string, string>>;
  readonly query: Readonly<Record<string, unknown>>;
  readonly headers: IncomingHttpHeaders;
}

/**
 * The right that each route of a service requires. A pure function. Undefined if the route has no rule and nobody may
 * use it, so that a new route is closed until it gets one.
 */
export type Access = (request: RouteRequest) => Need | undefined;

/** Whether a single grant covers the need. Parts of several grants do not add up. */
export function mayDo(grants: readonly Grant[], need: Need): boolean {
  return grants.some(
    ({ actions, tenants, streams }) =>
      allows(actions, need.action) && covers(tenants, need.tenant, same) && covers(streams, need.stream, matches),
  );
}

const allows = (actions: readonly Action[], needed: Action): boolean =>
  actions.includes(needed) ||
  (needed === 'observe' && actions.includes('admin')) ||
  (needed === 'query' && actions.includes('read')) ||
  (needed === 'insert' && actions.includes('write'));

/** A need without a name (null) is covered only by `*`. */
function covers<Wanted>(
  granted: '*' | readonly string[],
  wanted: Wanted | null,
  fits: (granted: string, wanted: Wanted) => boolean,
): boolean {
  return granted === '*' || (wanted !== null && granted.some((pattern) => fits(pattern, wanted)));
}

const same = (granted: string, wanted: string | typeof SOME_TENANT): boolean =>
  wanted === SOME_TENANT || granted === wanted;

function matches(pattern: string, stream: string | typeof SOME_STREAM): boolean {
  if (stream === SOME_STREAM) return true;
  return pattern.endsWith('*') ? stream.startsWith(pattern.slice(0, -1)) : stream === pattern;
}

/** The need as text, for refusals. */
export function describeNeed({ action, tenant, stream }: Need): string {
  const where =
    stream === null ? 'all streams' : stream === SOME_STREAM ? 'any stream' : `stream ${JSON.stringify(stream)}`;
  return `${action} on ${where}${typeof tenant === 'string' ? ` of tenant ${JSON.stringify(tenant)}` : ''}`;
}

/** The sender of a request, with its rights. */
export interface Caller {
  readonly name: string;
  readonly grants: readonly Grant[];
  /** Roles, to which the settings of a service may give rights. */
  readonly roles: readonly string[];
  /** Other claims, which rules in the settings of a service may use. */
  readonly claims: Readonly<Record<string, unknown>>;
}

/** `refused`: the reason is only logged, so that clients learn nothing about other tokens. */
export type AuthVerdict =
  | { readonly kind: 'caller'; readonly caller: Caller }
  | { readonly kind: 'refused'; readonly reason: string };

/** Only operators may see its texts, because they tell which tokens are wrongly accepted. */
export interface AuthProblem extends AuthWarning {
  /** `failing`: tokens or keys cannot be loaded. `unsafe`: the settings work, but probably not as intended. */
  readonly kind: 'failing' | 'unsafe';
}

/** Returns the warnings for `/readyz`, which anyone can read. They do not tell what fails, or with what effect. */
export function publicWarnings(authenticator: Authenticator | null): string[] {
  const isFailing = authenticator?.problems().some(({ kind }) => kind === 'failing');
  return isFailing
    ? ['authentication needs attention: fix what tidemark doctor or the log of this service reports']
    : [];
}

/** Finds the caller of a token. */
export interface Authenticator {
  /** Throws a Fault `unavailable` when the token cannot be checked now. */
  authenticate(token: string): Promise<AuthVerdict>;
  /**
   * Keeps tokens or keys up to date until `signal` aborts. Never rejects: after an error the last valid state stays in
   * use.
   */
  watch(sleeper: Sleeper, signal: AbortSignal): Promise<void>;
  /** What an operator should fix at present. */
  problems(): readonly AuthProblem[];
}

export const refused = (reason: string): AuthVerdict => ({ kind: 'refused', reason });

const tenant = z.string().regex(/^[^*]+$/, 'tenants must be given in full, without *');
const stream = z.string().regex(/^[^*]*\*?$/, 'a * is only allowed at the end of a stream');

const everyOr = (name: typeof tenant) =>
  z
    .union([z.literal('*'), z.array(name.or(z.literal('*'))).max(1000)], '"*" or a list of names')
    .transform((names) => (names.includes('*') ? '*' : names));

/** A grant as it is written. Either tenants or streams may be missing; the grant then covers all of them. */
export const writtenGrant = z
  .strictObject({
    actions: z.array(z.enum(ACTIONS)).min(1),
    tenants: everyOr(tenant).optional(),
    streams: everyOr(stream).optional(),
  })
  .refine(({ tenants, streams }) => tenants !== undefined || streams !== undefined, 'needs tenants or streams');

export function withDefaults({ actions, tenants = '*', streams = '*' }: z.output<typeof writtenGrant>): Grant {
  return { actions, tenants, streams };
}

/** Grants in a tokens file or in a claim of a JWT. */
export const grantList = z.array(writtenGrant.transform(withDefaults)).max(1000);

/** The roles of a caller. */
export const roleList = z
  .array(
    z
      .string()
      .regex(/^[A-Za-z_][\w.-]{0,127}$/, 'must begin with a letter or _ and contain only letters, digits, _ . and -'),
  )
  .max(100);

/** The name of a caller in logs, without line breaks and other control characters. */
export const callerName = z
  .string()
  .regex(/^[^\p{Cc}]{1,256}$/u, 'must be 1 to 256 characters without control characters');
