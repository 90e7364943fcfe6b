import type { CheckClause, InsertGrant } from '@tidemark/tables';
import { JsonObject, readJson } from '@tidemark/wire';
import { EVERYTHING, additions, denial, isRestricted, permitOf } from './permission.ts';

const record = (text: string) => readJson(text) as JsonObject;
const grant = (role: string, more: Partial<InsertGrant> = {}): InsertGrant => ({
  role,
  columns: null,
  checks: [],
  ...more,
});
const fromClaim = (kind: 'eq' | 'in', ...path: string[]): CheckClause => ({
  column: 'c',
  kind,
  from: { kind: 'claim', name: path.length === 1 ? path.join() : `/${path.join('/')}` },
});
const literal = (value: string | number | boolean): CheckClause => ({
  column: 'c',
  kind: 'eq',
  from: { kind: 'literal', value },
});

/** Whether a sender of role `w` with these claims may insert the record, and what is added to it. */
function judge(text: string, check: CheckClause, claims: Record<string, unknown> = {}) {
  const permit = permitOf([grant('w', { checks: [check] })], { roles: ['w'], claims })!;
  const error = denial(record(text), permit)?.error ?? null;
  return { error, added: additions(record(text), permit).map(({ field, value }) => [field.text, value]) };
}

const REFUSED = { error: 'check failed for column "c"' };
const FITS = { error: null, added: [] };

test('ING-9: a table without grants accepts everything, and so does a service that does not authenticate its callers', () => {
  expect(permitOf(null, { roles: [], claims: {} })).toBe(EVERYTHING);
  expect(permitOf([grant('w')], null)).toBe(EVERYTHING);
  expect(denial(record('{"a":1}'), EVERYTHING)).toBeNull();
});

test.each([
  ['neither', {}, false],
  ['columns', { columns: new Set(['c']) }, true],
  ['a check', { checks: [literal(1)] }, true],
])('only columns or a check restrict a sender: a grant with %s', (_, more, expected) => {
  expect(isRestricted(permitOf([grant('w', more)], { roles: ['w'], claims: {} })!)).toBe(expected);
});

test('ING-9: a sender without any of the roles may insert nothing', () => {
  expect(permitOf([grant('w')], { roles: ['reader'], claims: {} })).toBeNull();
  expect(permitOf([grant('w')], { roles: [], claims: { role: 'w' } })).toBeNull();
});

test('ING-9: only the first grant with a role of the sender applies', () => {
  const grants = [grant('narrow', { columns: new Set(['a']) }), grant('wide')];
  const columns = (...roles: string[]) => permitOf(grants, { roles, claims: {} })?.columns;
  expect(columns('wide')).toBeNull();
  expect(columns('wide', 'narrow')).toEqual(new Set(['a']));
});

test('ING-9: a column that the grant does not name is refused by its name, cut when it is long', () => {
  const permit = permitOf([grant('w', { columns: new Set(['a']) })], { roles: ['w'], claims: {} })!;
  expect(denial(record('{"a":{"b":1}}'), permit)).toBeNull();
  expect(denial(record('{"a":1,"b":2}'), permit)).toEqual({
    kind: 'column',
    error: 'column "b" not allowed for insert',
  });
  expect(denial(record(`{"${'é'.repeat(9999)}":1}`), permit)?.error.length).toBeLessThan(200);
  expect(denial(record(`{"${'b'.repeat(128)}":1}`), permit)?.error).toContain(`"${'b'.repeat(128)}"`);
  for (const name of ['__proto__', 'constructor'])
    expect(denial(record(`{"${name}":1}`), permit)?.error).toBe(`column "${name}" not allowed for insert`);
});

test('ING-9: eq requires the value, and adds it if it is absent', () => {
  expect(judge('{"c":"x"}', literal('x'))).toEqual(FITS);
  expect(judge('{}', literal('x'))).toEqual({ error: null, added: [['c', 'x']] });
  for (const other of ['"y"', 'null', '""', '1', 'true', '["x"]', '{"x":1}'])
    expect(judge(`{"c":${other}}`, literal('x'))).toEqual({ ...REFUSED, added: [] });
});

test('ING-9: values are compared by type and digits', () => {
  for (const same of ['1', '1.0', '1.00']) expect(judge(`{"c":${same}}`, literal(1))).toEqual(FITS);
  for (const other of ['"1"', 'true', '1e0', '1.0000000000000000001', '10'])
    expect(judge(`{"c":${other}}`, literal(1))).toMatchObject(REFUSED);
  expect(judge('{"c":9007199254740993}', literal(9007199254740992))).toMatchObject(REFUSED);
  expect(judge('{"c":1.05}', literal(15))).toMatchObject(REFUSED);
  expect(judge('{"c":1}', literal('1'))).toMatchObject(REFUSED);
  expect(judge('{"c":true}', literal(true))).toEqual(FITS);
  expect(judge('{"c":"true"}', literal(true))).toMatchObject(REFUSED);
});

test('ING-9: a checked column that is given twice fails, also when the last one fits', () => {
  expect(judge('{"c":"other","c":"x"}', literal('x'))).toMatchObject(REFUSED);
});

test('ING-9: a value may come from a claim, also one inside of another', () => {
  expect(judge('{}', fromClaim('eq', 'org'), { org: 'acme' })).toEqual({ error: null, added: [['c', 'acme']] });
  expect(judge('{"c":"acme"}', fromClaim('eq', 'org', 'id'), { org: { id: 'acme' } })).toEqual(FITS);
  expect(judge('{"c":"eve"}', fromClaim('eq', 'org'), { org: 'acme' })).toMatchObject(REFUSED);
  expect(judge('{}', fromClaim('eq', 'org', 'id'), { org: null })).toMatchObject(REFUSED);
});

test('ING-9: a claim may be a number or a boolean', () => {
  for (const claim of [7, 1.5, true, false]) {
    expect(judge(`{"c":${claim}}`, fromClaim('eq', 'org'), { org: claim })).toEqual(FITS);
    expect(judge('{"c":8}', fromClaim('eq', 'org'), { org: claim })).toMatchObject(REFUSED);
  }
});

test.each([
  [{}],
  [{ org: null }],
  [{ org: '' }],
  [{ org: {} }],
  [{ org: ['acme'] }],
  [{ org: 2 ** 53 }],
  [{ org: NaN }],
])('ING-9: eq with a claim that gives no value matches nothing and adds nothing: %j', (claims) => {
  for (const text of ['{}', '{"c":null}', '{"c":"acme"}', '{"c":""}', '{"c":9007199254740992}'])
    expect(judge(text, fromClaim('eq', 'org'), claims)).toEqual({ ...REFUSED, added: [] });
});

test('SEC-2: members that every object inherits are not claims', () => {
  expect(judge('{}', fromClaim('eq', 'constructor', 'name'), {})).toMatchObject(REFUSED);
});

test('ING-9: in requires one of the values, and adds none', () => {
  const regions = fromClaim('in', 'regions');
  expect(judge('{"c":"eu"}', regions, { regions: ['us', 'eu'] })).toEqual(FITS);
  expect(judge('{"c":"eu"}', regions, { regions: 'eu' })).toEqual(FITS);
  for (const text of ['{"c":"cn"}', '{}', '{"c":null}', '{"c":["eu"]}'])
    expect(judge(text, regions, { regions: ['us', 'eu'] })).toEqual({ ...REFUSED, added: [] });
});

test.each([[{}], [{ regions: [] }], [{ regions: null }], [{ regions: [null, {}] }]])(
  'ING-9: an empty or missing set matches nothing: %j',
  (claims) => {
    for (const text of ['{"c":"eu"}', '{"c":null}'])
      expect(judge(text, fromClaim('in', 'regions'), claims)).toMatchObject(REFUSED);
  },
);

test('ING-9: several failed checks are reported together', () => {
  const checks = [literal('x'), { ...literal('y'), column: 'd' }];
  const permit = permitOf([grant('w', { checks })], { roles: ['w'], claims: {} })!;
  expect(denial(record('{"c":1,"d":2}'), permit)).toEqual({
    kind: 'check',
    error: 'check failed for columns "c", "d"',
  });
});

test.each(['o.id', '/o/id'])('ING-9: %s names a nested claim', (name) => {
  const claims = { o: { id: 'acme' }, '/o/id': 'globex' };
  expect(judge('{"c":"acme"}', fromClaim('eq', name), claims)).toEqual(FITS);
  expect(judge('{"c":"globex"}', fromClaim('eq', name), claims)).toMatchObject(REFUSED);
});
