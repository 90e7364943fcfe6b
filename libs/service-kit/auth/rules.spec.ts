import { createHash, generateKeyPairSync, sign } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import os from 'node:os';
import path from 'node:path';
import { ManualTime } from '@tidemark/kernel/testing';
import * as fc from 'fast-check';
import { createLog } from '../telemetry/log.ts';
import { type Caller, mayDo } from './access.ts';
import { openJwt } from './jwt.ts';
import { applyRules } from './rules.ts';
import { readTokens, TokensFile } from './tokens-file.ts';

const reading = (...streams: string[]) => ({ grants: [{ actions: ['read'], streams }] });
const rulesOf = (...rules: object[]) => readTokens(JSON.stringify({ rules })).rules;

function callerWith(claims: Caller['claims'], ...rules: object[]): Caller {
  const verdict = applyRules(rulesOf(...rules), { name: 'n', grants: [], roles: [], claims });
  if (verdict.kind === 'refused') throw new Error(verdict.reason);
  return verdict.caller;
}

const streamsOf = ({ grants }: Caller) => grants.flatMap(({ streams }) => streams);

describe('tokens of issuers', () => {
  const folder = mkdtempSync(path.join(os.tmpdir(), 'tidemark-rules-'));
  const file = path.join(folder, 'tokens.json');
  const parts = { clock: new ManualTime(), log: createLog('test', 'silent') };
  const { publicKey, privateKey } = generateKeyPairSync('ed25519');
  afterAll(() => rmSync(folder, { recursive: true }));

  function signed(claims: object, key = privateKey): string {
    const all = { exp: Math.floor(parts.clock.now() / 1000) + 60, ...claims };
    const input = [{ alg: 'EdDSA' }, all]
      .map((one) => Buffer.from(JSON.stringify(one)).toString('base64url'))
      .join('.');
    return `${input}.${sign(null, Buffer.from(input), key).toString('base64url')}`;
  }

  async function open(content: object): Promise<TokensFile> {
    writeFileSync(file, JSON.stringify(content));
    const issuer = await openJwt({
      ...parts,
      keys: { usable: [{ key: publicKey, algorithms: ['EdDSA'] }], ignored: [] },
    });
    return TokensFile.open({ ...parts, file, issuer });
  }

  const UUID = '5f0c1b2e-7a41-4c0e-9d55-0b6c3a9e8f12';
  const RULES = [
    { when: { scope: 'lists' }, ...reading('u-{sub}') },
    { when: { 'https://example.com/roles': 'support' }, ...reading('tickets') },
    { when: { 'realm_access.roles': ['support', 'staff'], email_verified: true }, ...reading('tickets') },
    { when: { scp: 'Lists.Use' }, ...reading('u-{oid}', 'team-{groups}/*') },
    { when: { roles: 'Streams.Read' }, ...reading('*') },
    { when: { client_id: 'web', token_use: 'access' }, ...reading('u-{sub}', 'team-{cognito:groups}/*') },
    { when: { sub: 'system:serviceaccount:shop:api' }, ...reading('orders') },
    reading('jobs/{kubernetes.io.namespace}'),
  ];

  test.each([
    [
      'Auth0, a user',
      {
        sub: 'auth0|64f1c2',
        aud: ['tidemark', 'userinfo'],
        scope: 'openid lists',
        'https://example.com/roles': ['support'],
      },
      ['u-auth0%7C64f1c2', 'tickets'],
    ],
    ['Auth0, a machine without the scope', { sub: 'Xy12@clients', gty: 'client-credentials', scope: 'lists:all' }, []],
    [
      'Keycloak',
      { sub: UUID, azp: 'web', scope: 'lists email', email_verified: true, realm_access: { roles: ['staff'] } },
      [`u-${UUID}`, 'tickets'],
    ],
    ['Keycloak, not verified', { sub: UUID, email_verified: false, realm_access: { roles: ['staff'] } }, []],
    [
      'Entra, a user',
      { sub: 'AAAAAAAAAA_k-9', oid: UUID, ver: '2.0', scp: 'User.Read Lists.Use', groups: ['g1', 'g2'] },
      [`u-${UUID}`, 'team-g1/*', 'team-g2/*'],
    ],
    [
      'Entra, a user with too many groups to list',
      { sub: 'A', oid: UUID, scp: 'Lists.Use', _claim_names: { groups: 'src1' } },
      [`u-${UUID}`],
    ],
    ['Entra, an application', { sub: UUID, oid: UUID, idtyp: 'app', roles: ['Streams.Read'] }, ['*']],
    [
      'Cognito, an access token',
      { sub: UUID, client_id: 'web', token_use: 'access', 'cognito:groups': ['sales'] },
      [`u-${UUID}`, 'team-sales/*'],
    ],
    [
      'Cognito, an attribute that its user can write',
      { sub: UUID, aud: 'web', token_use: 'id', 'custom:tidemark': JSON.stringify(reading('*').grants) },
      [],
    ],
    [
      'Kubernetes',
      {
        sub: 'system:serviceaccount:shop:api',
        'kubernetes.io': { namespace: 'shop', serviceaccount: { name: 'api' } },
      },
      ['orders', 'jobs/shop'],
    ],
  ])('SEC-1: rules give rights to a token of %s', async (_, claims, streams) => {
    const verdict = await (await open({ rules: RULES })).authenticate(signed(claims));
    expect(verdict.kind === 'caller' && streamsOf(verdict.caller)).toEqual(streams);
  });

  test('SEC-1, ING-9: rules add to what a valid JWT says, follow their file, and leave the tokens in it as they are', async () => {
    const hash = `sha256:${createHash('sha256').update('tdm_1').digest('hex')}`;
    const rules = [{ ...reading('u-{sub}'), roles: ['user'] }];
    const tokens = await open({ tokens: [{ name: 'job', hash, claims: { sub: 'a' }, ...reading('s') }], rules });
    const token = signed({ sub: 'a', tidemark: reading('own').grants, tidemark_roles: ['own'] });
    expect(await tokens.authenticate(token)).toMatchObject({
      caller: { name: 'a', grants: [{ streams: ['own'] }, { streams: ['u-a'] }], roles: ['own', 'user'] },
    });
    expect(await tokens.authenticate('tdm_1')).toMatchObject({ caller: { grants: [{ streams: ['s'] }], roles: [] } });
    const ofAnother = signed({ sub: 'a' }, generateKeyPairSync('ed25519').privateKey);
    for (const wrong of [ofAnother, 'tdm_2']) expect((await tokens.authenticate(wrong)).kind).toBe('refused');
    writeFileSync(file, '{"rules":[]}');
    await tokens.look();
    expect(await tokens.authenticate(token)).toMatchObject({ caller: { grants: [{ streams: ['own'] }] } });
  });
});

test.each([
  ['*', ['u-%2A']],
  ['a.orders', ['u-a%2Eorders']],
  ['a%2Eorders', ['u-a%252Eorders']],
  ['{org}', ['u-%7Borg%7D']],
  ["$'", ['u-%24%27']],
  [7, ['u-7']],
  [2 ** 53, []],
  ['', []],
  ['\ud800', []],
  [null, []],
  [{ a: 1 }, []],
])('SEC-1: the claim %j is text in a name, or gives none', (id, streams) => {
  expect(streamsOf(callerWith({ id, org: 'o' }, reading('u-{id}')))).toEqual(streams);
});

test('SEC-1: whatever their claims are, two users share no stream, and none has that of a table', async () => {
  const text = fc.string({ unit: fc.constantFrom(...'a-/:.*%2F{}é'), minLength: 1, maxLength: 3 });
  const user = fc.record({ sub: text, org: text });
  const rules = rulesOf(reading('u-{sub}', 'u-{sub}/*', 'o-{org}:{sub}'));
  const callerOf = (claims: Caller['claims']) =>
    (applyRules(rules, { name: 'n', grants: [], roles: [], claims }) as { caller: Caller }).caller;
  await fc.assert(
    fc.property(user, user, (one, other) => {
      fc.pre(one.sub !== other.sub);
      const streams = streamsOf(callerOf(other)).map((name) => name.replace(/\*$/, 'x'));
      const { grants } = callerOf(one);
      expect(streams.filter((stream) => mayDo(grants, { action: 'read', tenant: null, stream }))).toEqual([]);
      expect(streams.join()).not.toContain('.');
    }),
    { numRuns: 300 },
  );
});

test('SEC-1: a claim can name the tenant; without the claim the grant is not given', () => {
  const rule = { grants: [{ actions: ['write'], tenants: ['{org}'], streams: ['{org}.clicks'] }] };
  expect(callerWith({ org: 'acme' }, rule).grants).toEqual([
    { actions: ['write'], tenants: ['acme'], streams: ['acme.clicks'] },
  ]);
  expect(callerWith({ org: '*' }, rule).grants).toMatchObject([{ tenants: ['%2A'] }]);
  expect(callerWith({}, { grants: [{ actions: ['write'], tenants: ['{org}', '{constructor.name}'] }] }).grants).toEqual(
    [],
  );
});

test('a token whose lists give too many names is refused', () => {
  const list = Array.from({ length: 40 }, (_, n) => n);
  expect(() => callerWith({ a: list, b: list }, reading('x-{a}/{b}'))).toThrow('more than 1000 names');
});

test.each([
  [reading('u-{sub}*'), 'rules[0].grants[0].streams[0]: after a claim comes the end, or a separator'],
  [reading('ok', 'u-{sub}-*'), 'streams[1]: after a claim'],
  [reading('u-{org}_{sub}'), 'after a claim'],
  [reading('u-{org}{sub}'), 'after a claim'],
  [reading('u-{sub}.notes'), 'a name with a dot can be the stream of a table'],
  [reading('u.{sub}'), 'a name with a dot'],
  [reading('{sub}'), 'must not begin with a claim'],
  [reading('u-{sub'), 'braces must enclose the name of a claim'],
  [reading('u-{}'), 'braces must enclose'],
  [reading('u-{sub}', 'u-team-{team}'), 'rules: the streams u-{sub} and u-team-{team} can be the same'],
  [reading('u-{sub}/*', 'u-all/{team}'), 'can be the same'],
  [reading('o-{org}/{sub}', 'o-{org}/board'), 'can be the same'],
  [{ grants: [{ actions: ['read'], tenants: ['{org}', 'u-{sub}'] }] }, 'the tenants {org} and u-{sub} can be the same'],
  [{ when: {} }, 'rules[0].when: must name a claim'],
  [{ when: { roles: { any: 'a' } } }, 'rules[0].when.roles: must be a string or a list of strings'],
  [{ if: { sub: 'a' } }, 'rules[0].if: unknown field'],
])('SEC-1: the rule %j is refused: %s', (rule, problem) => {
  expect(() => rulesOf(rule)).toThrow(problem);
});

test('patterns that share streams on purpose, or cannot meet, are accepted', () => {
  const rule = reading('u-{sub}', 'u-{delegates}', 'u-{sub}/*', 'u-{sub}/a/{b}', 'u-*', 'u-team:{team}', 'team-{team}');
  expect(rulesOf(rule)).toHaveLength(1);
});
