import { useContext, useRef, useState } from 'preact/hooks';
import { withoutRollups } from '@tidemark/tables/rollups';
import type { Ingested, ListedTable, TableList } from '@tidemark/wire/responses';
import { type Refusal, exchange, path, withQuery, type Read } from './api.ts';
import { blankOf } from './blank.ts';
import { valueAt } from './columns.ts';
import { Explorer } from './explorer.tsx';
import { Failures } from './failures.tsx';
import type { TotalRule } from './groups.ts';
import { WithHealth } from './health.tsx';
import { Json } from './json.tsx';
import { EMITTED, streamOf } from './names.ts';
import { ProjectionBadges, ProjectionLinks, ProjectionNotices, useProjections } from './projections.tsx';
import { Rejects, RejectsBadge } from './rejects.tsx';
import { DEFAULT_TENANT, type Loading, Session, useLoad, useRight, useTenants } from './state.ts';
import { count, duration, jsonText, parseJson, typeOf } from './text.ts';
import { Total, described } from './totals.tsx';
import { Voids } from './voids.tsx';
import { Warnings } from './warnings.tsx';
import { Card, type Column, Facts, Go, Heading, Link, Loaded, Table, Text } from './widgets.tsx';

type TableFile = Read<ListedTable<unknown, TotalRule>>;

const EVERY_MS = 5000;
/** Only an import computes these ids. An event that is posted with another one would count again at the next import. */
const WHOLE_ROW = 'whole-row';

/** The tables that the caller may read or write to. Neither permission includes the other. */
function useTables(tenant: string): Loading<readonly (TableFile & { readonly mayWrite: boolean })[]> {
  const granted = useContext(Session)
    .caller.grants.filter(({ tenants }) => tenants === '*' || tenants.includes(tenant))
    .flatMap(({ actions }) => actions);
  const load = async () => {
    const mayPost = granted.includes('insert') || granted.includes('write');
    const writable = mayPost ? await fetchTables(tenant, 'write') : null;
    // With neither permission, the page shows the refusal of this request.
    const readable = granted.includes('read') || writable === null ? await fetchTables(tenant, 'read') : [];
    const tables = new Map(readable.map((table) => [table.name, { ...table, mayWrite: false }]));
    for (const table of writable ?? []) tables.set(table.name, { ...table, mayWrite: true });
    return [...tables.values()];
  };
  return useLoad(load, tenant, EVERY_MS);
}

async function fetchTables(tenant: string, action: 'read' | 'write'): Promise<readonly TableFile[]> {
  const place = action === 'read' ? '/v1/tables?for=read' : '/v1/tables';
  const { body } = await exchange<TableList<unknown, TotalRule>>('GET', 'ingest', place, { tenant });
  return body.tables;
}

const idOf = ({ id_field: field, partition_key: key }: TableFile): string =>
  [key === undefined ? [] : `${key} (partition key)`, field].flat().join(', ');

function describeWindow({ dedupe, retention_secs: secs }: TableFile): string {
  if (dedupe === false) return 'none: repeats are stored';
  if (secs === null) return 'for ever';
  return typeof secs === 'bigint' ? `for ${duration(1000n * secs)}` : `for ${jsonText(secs)} s`;
}

export function Tables({ chosen }: { chosen: string | undefined }) {
  const granted = useTenants();
  const tenant = chosen || (granted.includes(DEFAULT_TENANT) ? DEFAULT_TENANT : (granted[0] ?? DEFAULT_TENANT));
  const columns: Column<TableFile>[] = [
    ['Table', ({ name }) => <Link to={path`#/tables/${tenant}/${name}`} text={name} />],
    ['Id', (table) => <Text of={idOf(table)} />],
    ['Totals', ({ totals }) => <Text of={Object.keys(withoutRollups(totals ?? {})).join(', ') || 'none'} />],
    ['Projections', ({ name }) => <ProjectionBadges stream={streamOf(tenant, name)} />],
    ['Rejects', (table) => <RejectsBadge tenant={tenant} table={table} />],
  ];
  return (
    <>
      <div class="spread">
        <Heading title="Tables">What ingest accepts, and what is added up.</Heading>
        <Go label="Another tenant" name="tenant" to={(other) => path`#/tables/${other}`} />
      </div>
      <Card title={`Tenant ${tenant}`}>
        <Loaded of={useTables(tenant)}>
          {(tables) => (
            <Table
              rows={tables}
              columns={columns}
              keyOf={({ name }) => name}
              empty="This tenant has no table that you may use. Add one with tidemark table add."
            />
          )}
        </Loaded>
      </Card>
    </>
  );
}

export function OneTable({ tenant, name }: { tenant: string; name: string }) {
  const stream = streamOf(tenant, name);
  const tables = useTables(tenant);
  const mayRead = useRight('read', tenant, stream);
  const projections = useProjections(stream);
  // The form keeps its draft and its result while ingest does not respond.
  const known = useRef(tables.value);
  known.current = tables.value ?? known.current;
  const table = known.current?.find((candidate) => candidate.name === name);
  return (
    <>
      <div class="spread">
        <Heading title={name}>
          A table of <Link to={path`#/tables/${tenant}`} text={`tenant ${tenant}`} />.
        </Heading>
        {mayRead && (
          <div class="chips">
            {table?.documents !== false && (
              <a class="button" href={path`#/streams/${stream}/documents/${name}`}>
                Records
              </a>
            )}
            <ProjectionLinks tenant={tenant} table={name} of={projections} />
            <a class="button" href={path`#/streams/${stream}/ops`}>
              Ops
            </a>
          </div>
        )}
      </div>
      {mayRead && <ProjectionNotices of={projections} />}
      <Failures stream={stream} states={projections.value} />
      {mayRead && <Rejects tenant={tenant} table={name} />}
      {mayRead && <Warnings of={{ stream, outside: 1 }} />}
      <WithHealth stream={stream}>
        <Loaded of={tables}>{() => !table && <p class="empty">{describeMissing(name)}</p>}</Loaded>
        {table && mayRead && <Totals tenant={tenant} table={table} />}
        {mayRead && <Voids tenant={tenant} table={name} />}
        {table && (
          <div class="pair">
            <Definition table={table} />
            {table.mayWrite && table.id_field !== WHOLE_ROW && <Post tenant={tenant} table={table} />}
          </div>
        )}
      </WithHealth>
    </>
  );
}

const describeMissing = (table: string): string =>
  table.endsWith(EMITTED)
    ? 'A table with this ending has no file, and so no schema or totals. It holds what a projection emits.'
    : 'This tenant has no such table that you may use.';

export function OneTotal({ tenant, table, name }: { tenant: string; table: string; name: string }) {
  const stream = streamOf(tenant, table);
  const tables = useTables(tenant);
  // The list of tables lacks those that the caller may not read, and the stream's summary shows that refusal.
  const missing = useRight('read', tenant, stream) && <p class="empty">There is no such total.</p>;
  const rule = valueAt(tables.value?.find((candidate) => candidate.name === table)?.totals, [name]) as
    | TotalRule
    | undefined;
  return (
    <>
      <Heading title={name}>
        A total of <Link to={path`#/tables/${tenant}/${table}`} text={table} />. {rule && <Text of={described(rule)} />}
      </Heading>
      <WithHealth stream={stream}>
        <Loaded of={tables}>{() => (rule ? <Explorer total={{ stream, name, rule }} /> : missing)}</Loaded>
      </WithHealth>
    </>
  );
}

function Totals({ tenant, table }: { tenant: string; table: TableFile }) {
  const totals = Object.entries(withoutRollups(table.totals ?? {}));
  if (totals.length === 0)
    return (
      <Card>
        <p class="empty">
          This table has no totals. Add one with <code>tidemark table total</code>.
        </p>
      </Card>
    );
  return (
    <div class="pair totals">
      {totals.map(([name, rule]) => (
        <Total
          key={jsonText([name, rule])}
          total={{ stream: streamOf(tenant, table.name), name, rule }}
          explorer={path`#/tables/${tenant}/${table.name}/${name}`}
        />
      ))}
    </div>
  );
}

function Definition({ table }: { table: TableFile }) {
  const { indexed = [], revision = 0n, schema = null } = table;
  return (
    <Card title="Schema">
      <Facts
        of={{
          Id: <Text of={idOf(table)} />,
          'Dedupe window': describeWindow(table),
          Indexed: <Text of={indexed.join(', ') || 'nothing'} />,
          ...(table.documents === false && { Documents: 'off in the table file' }),
          Revision: count(revision),
        }}
      />
      {schema === null ? <p class="note">There is none: the table accepts any object.</p> : <Json of={schema} />}
    </Card>
  );
}

type Result = { readonly tone: '' | 'good' | 'warn' | 'bad'; readonly text: string };

const DUPLICATE =
  'Not stored: the table already has an event with this id. ' +
  'To correct that event, post it with a new id, and then void the wrong one with tidemark table void.';

/** Sends the text as it was typed, once. */
async function post(tenant: string, table: string, text: string): Promise<Result> {
  const record = parseJson(text);
  if (record === undefined || typeOf(record) !== 'object')
    return { tone: 'bad', text: 'Not sent: an event is one JSON object.' };
  try {
    // With details, a reused id is not kept as a reject. The user sees the result, and it should fail no invoice.
    const place = withQuery('/v1/ingest', { table, details: '1' });
    const { body } = await exchange<Ingested>('POST', 'ingest', place, { tenant, body: text });
    if (body.duplicate) return { tone: 'warn', text: DUPLICATE };
    return { tone: 'good', text: 'The event is stored.' };
  } catch (thrown) {
    const { outcome, message } = thrown as Refusal;
    return { tone: 'bad', text: `${outcome === 'not-done' ? 'Not stored' : 'May have been stored'}: ${message}` };
  }
}

function Post({ tenant, table }: { tenant: string; table: TableFile }) {
  const [text, setText] = useState('');
  const [result, setResult] = useState<Result | null>(null);
  const field = useRef<HTMLTextAreaElement>(null);
  const isRunning = result?.tone === '';
  const send = async () => {
    if (isRunning) return;
    setResult({ tone: '', text: 'Sending…' });
    setResult(await post(tenant, table.name, text));
  };
  const edit = (edited: string) => {
    setText(edited);
    setResult(null);
  };
  const startFromSchema = () => {
    edit(blankOf(table));
    field.current?.focus();
  };
  return (
    <Card title="Post an event">
      <div class="post">
        <textarea
          ref={field}
          name="event"
          aria-label="The event, as a JSON object"
          rows={10}
          spellcheck={false}
          placeholder={blankOf(table)}
          value={text}
          readOnly={isRunning}
          onInput={(event) => edit(event.currentTarget.value)}
        />
        <p role="status" class={result ? `notice ${result.tone}` : 'note'}>
          <Text of={result?.text ?? 'This is no test: a posted event will count in the totals.'} max={2000} />
        </p>
        <div class="chips">
          <button class="primary" aria-disabled={isRunning} onClick={send}>
            Post
          </button>
          {text === '' && <button onClick={startFromSchema}>Start from the schema</button>}
        </div>
      </div>
    </Card>
  );
}
