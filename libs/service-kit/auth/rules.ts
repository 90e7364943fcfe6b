import { claimAt } from '@tidemark/wire';
import { z } from 'zod';
import { type Caller, type Grant, refused, roleList, type AuthVerdict, withDefaults, writtenGrant } from './access.ts';
import { NAMES_MAX, namesOf, overlapIn, patternProblem, streamProblem } from './patterns.ts';

const RULES_MAX = 1000;

const grantWithClaims = writtenGrant
  .superRefine(({ tenants, streams }, context) => {
    const check = (member: string, names: Grant['streams'] | undefined, problemOf: (name: string) => string | null) => {
      for (const [at, name] of listed(names).entries()) {
        const message = problemOf(name);
        if (message !== null) context.addIssue({ code: 'custom', path: [member, at], message });
      }
    };
    check('tenants', tenants, patternProblem);
    check('streams', streams, (name) => streamProblem(name, tenants !== undefined));
  })
  .transform(withDefaults);

const wanted = z.union([z.string(), z.int(), z.boolean()]);

const rule = z.strictObject({
  when: z
    .record(z.string(), z.union([wanted, z.array(wanted).min(1)], 'must be a string or a list of strings'))
    .refine((claims) => Object.keys(claims).length > 0, 'must name a claim; without it the rule is for every user')
    .optional(),
  grants: z.array(grantWithClaims).max(1000).default([]),
  roles: roleList.default([]),
});

/** Gives grants and roles to the JWTs whose claims match `when`. */
export type JwtRule = z.output<typeof rule>;

/** The claims in which issuers name the application that a token is for. */
const APPLICATION_CLAIM = /^\/?(?:aud|azp|client_id|appid|cid)$/;

export const namesApplication = ({ when = {} }: JwtRule): boolean =>
  Object.keys(when).some((claim) => APPLICATION_CLAIM.test(claim));

export const ruleList = z
  .array(rule)
  .max(RULES_MAX)
  .superRefine(
    (rules, context) => {
      const grants = rules.flatMap(({ grants }) => grants);
      for (const member of ['streams', 'tenants'] as const) {
        const pair = overlapIn(grants.flatMap((grant) => listed(grant[member])));
        if (pair === null) continue;
        const message = `the ${member} ${pair.join(' and ')} can be the same for different users: give them different prefixes`;
        context.addIssue({ code: 'custom', message });
      }
    },
    { when: ({ issues }) => issues.length === 0 },
  );

const listed = (names: Grant['streams'] | undefined): readonly string[] => (typeof names === 'object' ? names : []);

export function matchesRule({ when = {} }: JwtRule, { claims }: Caller): boolean {
  return Object.entries(when).every(([claim, any]) =>
    [any].flat().some((value) => claimValues(claims, claim).includes(String(value))),
  );
}

/** The caller with what every matching rule gives to it, besides what its token gives. */
export function applyRules(rules: readonly JwtRule[], caller: Caller): AuthVerdict {
  const valuesOf = (claim: string) => claimValues(caller.claims, claim);
  const matching = rules.filter((candidate) => matchesRule(candidate, caller));
  const grants = [...caller.grants];
  for (const grant of matching.flatMap(({ grants }) => grants)) {
    const [tenants, streams] = [filled(grant.tenants, valuesOf), filled(grant.streams, valuesOf)];
    if (tenants === null || streams === null)
      return refused(`the claims of ${caller.name} give more than ${NAMES_MAX} names to a pattern of the rules`);
    if (tenants.length > 0 && streams.length > 0) grants.push({ actions: grant.actions, tenants, streams });
  }
  const roles = [...caller.roles, ...matching.flatMap(({ roles }) => roles)];
  return { kind: 'caller', caller: { ...caller, grants, roles } };
}

function filled(patterns: Grant['streams'], valuesOf: (claim: string) => string[]): Grant['streams'] | null {
  if (patterns === '*') return patterns;
  const names = patterns.map((pattern) => namesOf(pattern, valuesOf));
  return names.every((some) => some !== null) ? names.flat() : null;
}

/** OAuth lists scopes in one text, separated by spaces. */
const SCOPES = ['scope', 'scp', '/scope', '/scp'];

/**
 * A list has several values. Objects and empty texts have none, nor have numbers that parsing may have rounded to
 * another user's.
 */
function claimValues(claims: Caller['claims'], name: string): string[] {
  const claim = claimAt(claims, name);
  const values = typeof claim === 'string' && SCOPES.includes(name) ? claim.split(' ') : [claim].flat();
  return values.filter(isExact).map(String);
}

const isExact = (value: unknown): boolean =>
  typeof value === 'string'
    ? value !== '' && value.isWellFormed()
    : typeof value === 'boolean' || Number.isSafeInteger(value);
