import { memberField } from '@tidemark/wire';
import { type RequestHead, type TablesRequest, admit, listTables, readContentType } from './admit.ts';
import { EVERYTHING } from './permission.ts';
import { type Tables, defaultTables, fixedTables, openTable } from './tables.ts';

const HEAD: RequestHead = { tenant: undefined, table: 'events', contentType: 'application/json' };

function refusalOf(head: Partial<RequestHead>, tables: Tables = defaultTables) {
  const admission = admit({ ...HEAD, ...head }, tables);
  if (admission.kind === 'admitted') throw new Error('admitted');
  const { status, body, headers } = admission.answer;
  expect(headers).toEqual({ 'Tidemark-Outcome': 'not-done' });
  return [status, JSON.parse(body).error];
}

test('ING-9: without settings there is tenant 0 with one open table events, whose id is event_id', () => {
  expect(defaultTables.tenants()).toEqual(['0']);
  expect(admit(HEAD, defaultTables)).toEqual({
    kind: 'admitted',
    tenant: '0',
    table: {
      name: 'events',
      ignoredInRepeats: [],
      rejects: 'no_totals',
      idField: { text: 'event_id', path: ['event_id'] },
      entity: null,
      requireId: false,
      reportsMissingIds: false,
      dedupe: true,
      retentionMs: 0,
      ordered: false,
      partitions: 0,
      schema: null,
      sender: null,
      grants: null,
      timestamps: [],
      written: { schema: 'null', indexed: '[]', revision: '0', totals: '{}' },
    },
    permit: EVERYTHING,
    format: 'json',
  });
  expect(refusalOf({ table: 'orders' })).toEqual([404, 'unknown table: orders']);
});

test.each([undefined, '', [], ['']])('ING-9: an absent or empty tenant is tenant 0: %j', (tenant) => {
  expect(admit({ ...HEAD, tenant }, defaultTables)).toMatchObject({ kind: 'admitted', tenant: '0' });
});

test('ING-9: a named tenant gets its own tables and nothing of another', () => {
  const tables = fixedTables({ '0': [openTable('events')], 'acme-co_1': [openTable('orders')] });
  expect(admit({ ...HEAD, tenant: 'acme-co_1', table: 'orders' }, tables)).toMatchObject({ tenant: 'acme-co_1' });
  expect(refusalOf({ tenant: 'acme-co_1' }, tables)).toEqual([404, 'unknown table: events']);
  expect(refusalOf({ table: 'orders' }, tables)).toEqual([404, 'unknown table: orders']);
});

test('ING-1, ING-9: a tenant header sent twice is refused, also when both agree', () => {
  expect(refusalOf({ tenant: ['0', '0'] })).toEqual([400, 'invalid X-Tenant-ID: sent more than once']);
});

test.each(['a.b', 'a b', '0, 0', 'ä', '../0', '0\n', '%30', '*', '>'])(
  'ING-9, SEC-2: a malformed tenant is refused: %j',
  (tenant) => {
    const [status, error] = refusalOf({ tenant });
    expect(status).toBe(400);
    expect(error).toMatch(/^invalid X-Tenant-ID: /);
  },
);

test.each(['__proto__', 'constructor', 'toString'])('SEC-2: %s is neither a tenant nor a table', (name) => {
  expect(refusalOf({ tenant: name })).toEqual([404, `unknown tenant: ${name}`]);
  expect(refusalOf({ table: name })).toEqual([404, `unknown table: ${name}`]);
});

test('ING-9: a tenant whose settings were never valid is 503 without a detail', () => {
  const invalid: Tables = { tenants: () => ['0'], tenant: () => ({ kind: 'invalid' }) };
  expect(refusalOf({}, invalid)).toEqual([503, 'tenant settings are invalid']);
});

test.each([null, ''])('ING-1: a missing table is refused: %j', (table) => {
  expect(refusalOf({ table })).toEqual([400, 'missing table']);
});

test('ING-1: tenant, table and content type are checked in this order', () => {
  const bad = { tenant: 'nobody', table: null, contentType: 'text/plain' };
  expect(refusalOf(bad)[0]).toBe(404);
  expect(refusalOf({ ...bad, tenant: '0' })).toEqual([400, 'missing table']);
  expect(refusalOf({ ...bad, tenant: '0', table: 'orders' })).toEqual([404, 'unknown table: orders']);
  expect(refusalOf({ ...bad, tenant: '0', table: 'events' })[0]).toBe(415);
});

const OFFERED =
  'ingest requires one of application/json, application/x-ndjson, application/ndjson, application/jsonl, application/jsonlines';
const errorOf = (header: Parameters<typeof readContentType>[0]) => {
  const type = readContentType(header);
  if (type.kind === 'supported') throw new Error(`supported as ${type.format}`);
  return type.error;
};

test.each([
  ['application/json', 'json'],
  ['application/cloudevents+json; charset=UTF-8', 'json'],
  ['application/cloudevents-batch+json', 'json'],
  ['application/x-ndjson', 'ndjson'],
  ['application/ndjson', 'ndjson'],
  ['application/jsonl', 'ndjson'],
  ['application/jsonlines', 'ndjson'],
])('ING-1: %s declares %s', (header, format) => {
  expect(readContentType(header)).toEqual({ kind: 'supported', format });
});

test.each([
  'application/json; charset=utf-8',
  ' application/JSON ;',
  'application/json\t;x',
  'application/json;;=";',
  ['application/json', 'application/json; charset=utf-8'],
])('ING-1: case, blanks, broken parameters and agreeing repeats do not matter: %j', (header) => {
  expect(readContentType(header)).toEqual({ kind: 'supported', format: 'json' });
});

test.each([undefined, []])('ING-1: a missing content type is refused with a list of the accepted ones', (header) => {
  expect(errorOf(header)).toBe(`no Content-Type: ${OFFERED}`);
});

test.each([
  '',
  'text/plain',
  'text/csv',
  'application',
  'application/json+x',
  'application/+json',
  'text/x+json',
  '\u00a0application/json',
  'null',
])('ING-1: another content type is refused: %j', (header) => {
  expect(errorOf(header)).toBe(`Content-Type ${JSON.stringify(header)}: ${OFFERED}`);
});

test.each([
  'application/json, application/x-ndjson',
  'application/json, application/json',
  'application/json; a="b,c"',
])('ING-1: a comma is refused, because it can join two declarations: %s', (header) => {
  expect(errorOf(header)).toMatch(/^Content-Type "/);
});

test('ING-1: repeated headers that disagree are refused, naming each once', () => {
  expect(errorOf(['application/json', 'application/x-ndjson', 'application/json'])).toBe(
    `conflicting Content-Type declarations "application/json", "application/x-ndjson": ${OFFERED}`,
  );
  expect(errorOf(['application/json', 'text/plain'])).toMatch(/^conflicting/);
});

test('ING-1: an answer quotes at most 4 declarations, each cut at 128 bytes between characters', () => {
  const many = Array.from({ length: 7 }, (_, i) => `${i}${'é'.repeat(100)}`);
  const error = errorOf(many);
  expect(error).toContain(`"3${'é'.repeat(63)}" …and 3 more`);
  expect(error).not.toContain('"4');
});

const TABLES = fixedTables({
  '0': [
    openTable('open'),
    {
      ...openTable('closed'),
      idField: memberField('id'),
      requireId: true,
      retentionMs: 3_600_000,
      ordered: true,
      schema: { hash: 'abc', judge: () => null },
      grants: [{ role: 'w', columns: null, checks: [] }],
    },
  ],
});

function list(request: Partial<TablesRequest> = {}, tables: Tables = TABLES) {
  const answer = listTables({ tenant: undefined, mayReach: () => true, ...request }, tables);
  return { status: answer.status, body: JSON.parse(answer.body) };
}
const names = (request: Partial<TablesRequest>) => list(request).body.tables.map(({ name }: { name: string }) => name);

test('ING-9: the tables of a tenant are listed in the order of their names, with the rules that a producer must know', () => {
  expect(list()).toEqual({
    status: 200,
    body: {
      tables: [
        { name: 'closed', id_field: 'id', require_id: true, retention_secs: 3600, ordered: true, schema_hash: 'abc' },
        {
          name: 'open',
          id_field: 'event_id',
          require_id: false,
          retention_secs: null,
          ordered: false,
          schema_hash: null,
        },
      ].map((table) => ({ ...table, schema: null, indexed: [], revision: 0, totals: {} })),
    },
  });
});

test('ING-9: the fields that repeats may change are listed, for the dry run of an import', () => {
  const table = { ...openTable('calls'), ignoredInRepeats: [memberField('sent_at')] };
  expect(list({}, fixedTables({ 0: [table] })).body).toMatchObject({ tables: [{ ignore_in_repeats: ['sent_at'] }] });
});

test.each(['off', 'name_taken'] as const)('ING-9: the entity is listed, and that rejects are %s', (rejects) => {
  const table = { ...openTable('calls'), entity: memberField('trip'), rejects };
  expect(list({}, fixedTables({ 0: [table] })).body.tables).toMatchObject([{ entity: 'trip', keep_rejects: false }]);
});

test('ING-9, SEC-1: only the tables that the caller may insert into are listed', () => {
  expect(names({ sender: { roles: [], claims: {} } })).toEqual(['open']);
  expect(names({ sender: { roles: ['w'], claims: {} } })).toEqual(['closed', 'open']);
  expect(names({ mayReach: (tenant, table) => tenant === '0' && table === 'closed' })).toEqual(['closed']);
  expect(names({ mayReach: () => false })).toEqual([]);
});

test('ING-9: a tenant that is not served is refused with the same errors', () => {
  expect(list({ tenant: 'acme' })).toEqual({ status: 404, body: { error: 'unknown tenant: acme' } });
  expect(list({ tenant: ['0', '0'] })).toMatchObject({ status: 400 });
  expect(list({}, { tenants: () => ['0'], tenant: () => ({ kind: 'invalid' }) })).toEqual({
    status: 503,
    body: { error: 'tenant settings are invalid' },
  });
});
