import { asFault, type Clock, Fault, problemsOf } from '@tidemark/kernel';
import type { CryptoKey, JWTPayload, KeyObject, JWTVerifyOptions } from 'jose';
import {
  type Authenticator,
  type AuthProblem,
  callerName,
  grantList,
  refused,
  roleList,
  type AuthVerdict,
} from './access.ts';
import { type JwtKeys, PUBLIC_ALGORITHMS, secretOf } from './jwt-keys.ts';
import { type Jose, PublishedKeys } from './published-keys.ts';
import type { Logger } from '../telemetry/log.ts';

interface JwtOptions {
  /** The URL of the issuer's keys, or the keys of a setting. */
  readonly keys: URL | JwtKeys;
  readonly issuer?: string | undefined;
  /** Null accepts only tokens without an audience. */
  readonly audience?: string | null | undefined;
  readonly clock: Clock;
  readonly log: Logger;
}

/** Allowed difference between the issuer's clock and ours. */
const CLOCK_SKEW_SECS = 30;

/**
 * Authenticates JWTs of an issuer. A token must be signed by a known key with an algorithm for that kind of key, have
 * `exp` and `sub`, and match the issuer and audience if they are set. The claim `tidemark` lists its grants,
 * `tidemark_roles` its roles.
 */
export async function openJwt(options: JwtOptions): Promise<Authenticator> {
  const jose = await import('jose');
  const { clock, log } = options;
  const keys = options.keys instanceof URL ? new PublishedKeys(jose, options.keys, clock, log) : options.keys;
  const published = keys instanceof PublishedKeys ? keys : null;
  const unsafe = findUnsafe(options);
  return {
    async authenticate(token) {
      try {
        const payload = await (keys instanceof PublishedKeys
          ? payloadByPublished(jose, keys, token, options)
          : payloadByAny(jose, keys.usable, token, options));
        if (options.audience === null && payload.aud !== undefined) return refused('unexpected "aud" claim');
        return callerOf(payload);
      } catch (error) {
        if (isTokensFault(jose, error)) return refused(error.message);
        throw new Fault('unavailable', `the token cannot be verified now: ${asFault(error).message}`, { cause: error });
      }
    },
    watch: async (sleeper, signal) => published?.watch(sleeper, signal),
    problems: () => [...unsafe, ...(published?.problems() ?? [])],
  };
}

const SEVERAL_LINES: AuthProblem = {
  kind: 'unsafe',
  problem: 'the lines of the shared JWT secret count as one secret, so a token signed with one line is refused',
  fix: 'give TIDEMARK_JWT_SECRET one line, and restart the service; to rotate without downtime, use public keys',
};

function findUnsafe({ keys }: JwtOptions): AuthProblem[] {
  if (keys instanceof URL) return [];
  const secret = secretOf(keys);
  if (secret !== null) return Buffer.from(secret).toString().trim().includes('\n') ? [SEVERAL_LINES] : [];
  return keys.ignored.map((reason) => ({
    kind: 'unsafe',
    problem: `a public key for JWTs is ignored: ${reason}`,
    fix: 'correct or remove that key in TIDEMARK_JWT_PUBLIC_KEY, and restart the service',
  }));
}

/** What a token must fulfil besides its signature. */
function rulesOf({ issuer, audience, clock }: JwtOptions, algorithms: readonly string[]): JWTVerifyOptions {
  return {
    ...(issuer !== undefined && { issuer }),
    ...(typeof audience === 'string' && { audience }),
    algorithms: [...algorithms],
    requiredClaims: ['exp', 'sub'],
    clockTolerance: CLOCK_SKEW_SECS,
    currentDate: new Date(clock.now()),
  };
}

async function payloadByPublished(
  jose: Jose,
  published: PublishedKeys,
  token: string,
  options: JwtOptions,
): Promise<JWTPayload> {
  try {
    return (await jose.jwtVerify(token, (header) => published.find(header), rulesOf(options, PUBLIC_ALGORITHMS)))
      .payload;
  } catch (error) {
    if (!(error instanceof jose.errors.JWKSMultipleMatchingKeys)) throw error;
    const matching: Candidate[] = [];
    for await (const key of error) matching.push({ key, algorithms: PUBLIC_ALGORITHMS });
    return payloadByAny(jose, matching, token, options);
  }
}

interface Candidate {
  readonly key: CryptoKey | KeyObject | Uint8Array;
  readonly algorithms: readonly string[];
}

/** Tries each key: during a rotation there are two, which may be of different kinds. */
async function payloadByAny(
  jose: Jose,
  keys: readonly Candidate[],
  token: string,
  options: JwtOptions,
): Promise<JWTPayload> {
  let refusal: unknown;
  for (const { key, algorithms } of keys)
    try {
      return (await jose.jwtVerify(token, key, rulesOf(options, algorithms))).payload;
    } catch (error) {
      if (error instanceof jose.errors.JWSSignatureVerificationFailed) refusal = error;
      else if (error instanceof jose.errors.JOSEAlgNotAllowed) refusal ??= error;
      else throw error;
    }
  throw refusal;
}

/** Whether the token is invalid, and not the keys unreachable. */
const isTokensFault = ({ errors }: Jose, error: unknown): error is Error =>
  error instanceof errors.JOSEError &&
  !['ERR_JOSE_GENERIC', 'ERR_JWKS_TIMEOUT', 'ERR_JWKS_INVALID'].includes(error.code);

function callerOf(payload: JWTPayload): AuthVerdict {
  const name = callerName.safeParse(payload.sub);
  if (!name.success) return refused('the claim sub is not a valid caller name');
  const grants = grantList.safeParse(grantsIn(payload.tidemark ?? []));
  if (!grants.success) return refused(`the claim tidemark: ${problemsOf(grants.error).join('; ')}`);
  const roles = roleList.safeParse(payload.tidemark_roles ?? []);
  if (!roles.success) return refused(`the claim tidemark_roles: ${problemsOf(roles.error).join('; ')}`);
  return { kind: 'caller', caller: { name: name.data, grants: grants.data, roles: roles.data, claims: payload } };
}

/** Some issuers can only put texts into a claim: the list as JSON, or each grant as JSON. */
function grantsIn(claim: unknown): unknown {
  const list = parsedIfJson(claim);
  return Array.isArray(list) ? list.map(parsedIfJson) : list;
}

function parsedIfJson(value: unknown): unknown {
  try {
    return typeof value === 'string' ? JSON.parse(value) : value;
  } catch {
    return value;
  }
}
