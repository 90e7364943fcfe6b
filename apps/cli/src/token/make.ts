import { createHash, randomBytes } from 'node:crypto';
import { readTokens } from '@tidemark/service-kit/tokens-file';
import type { Call } from '../kit/command.ts';
import { complain, messageOf, usage } from '../kit/terminal.ts';

/** A new token and its entry. Throws a Problem if an argument is wrong. */
export function make({ name, actions, tenants, streams, roles, claims, expires }: Call['values']) {
  if (name === undefined) throw usage('--name is missing');
  if (tenants === undefined && streams === undefined) throw usage('--tenants or --streams must be given');
  if (/[{}]/.test(`${tenants}${streams}`))
    complain('braces are plain text in the grants of a token; only the rules for JWTs insert claims');
  const token = `tdm_${randomBytes(32).toString('base64url')}`;
  const grant = {
    actions: listOf('actions', actions ?? 'read,write'),
    ...(tenants !== undefined && { tenants: everyOr('tenants', tenants) }),
    ...(streams !== undefined && { streams: everyOr('streams', streams) }),
  };
  const hash = `sha256:${createHash('sha256').update(token).digest('hex')}`;
  const entry = {
    name,
    hash,
    ...(expires !== undefined && { expires: timeOf(expires) }),
    grants: [grant],
    ...(roles !== undefined && { roles: listOf('roles', roles) }),
    ...(claims !== undefined && { claims: claimsOf(claims) }),
  };
  judge(entry);
  if (entry.expires !== undefined && Date.parse(entry.expires) <= Date.now())
    throw usage(
      `--expires: ${entry.expires} is not in the future, so the token would never work; give a later time, or a duration such as 30d`,
    );
  if (claims !== undefined) warnOfRead(grant.actions, actions === undefined);
  if (grant.actions.includes('write') && (roles !== undefined || grant.actions.includes('insert')))
    complain(WRITE_SKIPS_RULES);
  return { token, entry };
}

const WRITE_SKIPS_RULES =
  "warning: this token has the permission write, so it can push to the relay, past a table's grants and schema. " +
  'For a sender, replace it with one that has only --actions insert';

/** Claims limit queries and inserts, but not `read`. With `query` beside it, `read` is a slip even if it was typed. */
function warnOfRead(actions: readonly string[], isDefault: boolean): void {
  if (!actions.includes('read') || !(isDefault || actions.includes('query'))) return;
  complain(
    `warning: this token has the permission read${isDefault ? ' by default' : ''}, which its claims do not limit, ` +
      "so it can read every customer's data. For a customer, replace it with one that has only " +
      '--actions insert or --actions query',
  );
}

const UNIT_SECS: Readonly<Record<string, number>> = { s: 1, m: 60, h: 3600, d: 86_400, w: 604_800 };

/**
 * Converts a duration or a day to the time format of the file. Any other text is returned unchanged, and validated with
 * the entry.
 */
function timeOf(text: string): string {
  if (/^\d{4}-\d\d-\d\d$/.test(text)) return `${text}T00:00:00Z`;
  const [, count, unit = ''] = /^(\d{1,7})([smhdw])$/.exec(text) ?? [];
  if (count === undefined) return text;
  const secs = Math.floor(Date.now() / 1000) + Number(count) * UNIT_SECS[unit]!;
  return new Date(secs * 1000).toISOString().replace('.000', '');
}

function listOf(option: string, text: string): string[] {
  const names = text.split(',').map((name) => name.trim());
  if (names.includes('')) throw usage(`--${option}: a name in the list is empty`);
  return names;
}

function claimsOf(text: string): unknown {
  try {
    return JSON.parse(text);
  } catch {
    throw usage('--claims: must be a JSON object such as {"org":"acme"}');
  }
}

const everyOr = (option: string, text: string) => (text === '*' ? '*' : listOf(option, text));

/** Applies the services' own rules, so that no entry can prevent them from starting. */
function judge(entry: object): void {
  try {
    readTokens(JSON.stringify({ tokens: [entry] }));
  } catch (error) {
    const why = messageOf(error).replace(/tokens\[0\]\.(?:grants\[0\]\.)?(\w+)(?:\[\d+\])?/g, '--$1');
    throw usage(
      why.replace(/--expires: must be a time such as [\w:-]+/, '$&, a day, or a duration such as 12h or 30d'),
    );
  }
}
