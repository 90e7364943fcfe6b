import { parseField } from './record-field.ts';

/**
 * Returns the claim of a token that a setting names, or undefined. A dot leads into an object, or is part of a name:
 * `realm_access.roles`, `https://example.com/roles`, `kubernetes.io.namespace`. A JSON pointer works too: `/o/id`.
 *
 * The name of a claim can itself begin with a slash. That claim takes precedence, unless `slash` is `pointer`.
 */
export function claimAt(claims: unknown, name: string, slash: 'name-first' | 'pointer' = 'name-first'): unknown {
  if (!name.startsWith('/')) return findByName(claims, name);
  const named = slash === 'pointer' ? undefined : findByName(claims, name);
  return named === undefined ? parseField(name)?.path.reduce(memberOf, claims) : named;
}

function findByName(claims: unknown, name: string): unknown {
  if (claims === undefined || Array.isArray(claims)) return undefined;
  const whole = memberOf(claims, name);
  if (whole !== undefined) return whole;
  for (const { index } of name.matchAll(/\./g)) {
    const found = findByName(memberOf(claims, name.slice(0, index)), name.slice(index + 1));
    if (found !== undefined) return found;
  }
  return undefined;
}

function memberOf(value: unknown, name: string): unknown {
  if (typeof value !== 'object' || value === null || !Object.hasOwn(value, name)) return undefined;
  return (value as Readonly<Record<string, unknown>>)[name];
}
