import { useEffect, useMemo, useState } from 'preact/hooks';
import type { Kinds } from '@tidemark/wire/responses';
import { type Found, type List, type Refusal, exchange, get, path, search } from './api.ts';
import { type Member, columnsOf, pointerOf, recordOf, sorted, valueAt } from './columns.ts';
import { Failures, FailureTable, idText, searchFailures } from './failures.tsx';
import { readSort, Search, SortHeader } from './filters.tsx';
import { type Document, documentsOf, stampOf, useDocuments } from './folded.ts';
import { Json } from './json.tsx';
import { topicOf } from './names.ts';
import { firstRow, Pager } from './pager.tsx';
import { kindsOf, useProjections } from './projections.tsx';
import { route, useChanging, useLoad } from './state.ts';
import { count, counted, jsonText, membersOf, typeOf, visible } from './text.ts';
import { Card, type Column, Link, Loaded, Table, Text, Warning } from './widgets.tsx';

const ROWS = 50;
/** A list up to this size is read whole, so that it can be counted and sorted. */
const READ_AT_ONCE = 1000;
const CELL_CHARS = 80;

type Matches = ((document: Document) => boolean) | null;
/** `failures` has the matching keys of a projection that have no document because they have failed. */
type Searched = Found<Document> & { readonly failures?: readonly Document[] };

export function Documents({ stream, chosen }: { stream: string; chosen: string | undefined }) {
  const listed = useChanging(
    () => stampOf(stream),
    () => get<Kinds>('fold-worker', path`/v1/streams/${stream}/documents`),
  );
  const states = useProjections(stream);
  const projections = kindsOf(states);
  const kinds = listed.value ? [...listed.value.kinds, ...projections] : [];
  const kindUrl = (kind: string) => path`#/streams/${stream}/documents/${kind}`;
  const first = kinds.find((kind) => kind === topicOf(stream)?.table) ?? kinds[0];
  // The address that is shared must name the kind.
  if (chosen === undefined && first !== undefined) location.replace(kindUrl(first));
  if (chosen === undefined)
    return (
      <Card>
        <Loaded of={listed}>
          {() => (
            <p class="empty">
              This stream has no documents. See its <a href={path`#/streams/${stream}/ops`}>ops</a>.
            </p>
          )}
        </Loaded>
      </Card>
    );
  return (
    <>
      <nav class="chips" aria-label="Kinds">
        {[...new Set([...kinds, chosen])].map((kind) => (
          <a class="button" href={kindUrl(kind)} aria-current={kind === chosen && 'page'}>
            <Text of={kind} max={60} />
          </a>
        ))}
      </nav>
      <Failures stream={stream} states={states.value} kind={chosen} />
      <Kind key={chosen} stream={stream} kind={chosen} skipsFailed={projections.includes(chosen)} />
    </>
  );
}

/** A text that begins with a brace is a filter, which the fold-worker applies. Any other is searched for here. */
function Kind({ stream, kind, skipsFailed }: { stream: string; kind: string; skipsFailed: boolean }) {
  const { query } = route();
  const [text, after] = [(query.get('q') ?? '').trim(), query.get('after')];
  const isFilter = text.startsWith('{');
  // Failed keys are skipped only while the page shows them.
  const failed = skipsFailed ? 'skip' : null;
  const source = documentsOf(stream, kind, { where: isFilter ? text : null, failed });
  const wanted = isFilter ? '' : text.toLowerCase();
  const matches: Matches =
    wanted === '' ? null : ({ id, fields }) => `${id}\n${jsonText(fields)}`.toLowerCase().includes(wanted);
  const key = jsonText([text, after, failed]);
  const load = async (): Promise<Searched> => {
    const searching = search(source, after, matches, READ_AT_ONCE);
    if (matches === null) return searching;
    // A search reads only so far, but the document with just this id comes first in a list of any length.
    const [part, exact] = await Promise.all([searching, fetchIfExists(stream, kind, text)]);
    const others = part.items.filter(({ id }) => id !== exact?.id);
    const failures = skipsFailed ? await searchFailures(stream, kind, wanted) : [];
    return { ...part, items: exact && after === null ? [exact, ...others] : others, failures };
  };
  const found = useDocuments(stream, load, key);
  const documentUrl = (id: string) => path`#/streams/${stream}/documents/${kind}/${id}`;
  return (
    <>
      <Search label='Search, or filter: {"paid":true}' />
      <Card>
        <Loaded of={found}>
          {(value) => (
            <>
              <header>
                <Count key={key} found={value} source={source} matches={matches} isNarrowed={text !== ''} />
                {!isWhole(value) && <span class="muted">To sort, filter down to {count(READ_AT_ONCE)} or fewer.</span>}
              </header>
              <Warning of={value.warning} />
              {value.failures?.[0] && (
                <>
                  <p class="notice bad">These matching keys have failed, so they have no document.</p>
                  <FailureTable stream={stream} failures={value.failures} />
                </>
              )}
              {value.items.length > 0 ? (
                <Grid found={value} placeOf={documentUrl} />
              ) : (
                <Nothing found={value} isSearch={matches !== null} />
              )}
            </>
          )}
        </Loaded>
        <Pager part={found.value} size={ROWS} />
      </Card>
    </>
  );
}

const fetchIfExists = (stream: string, kind: string, id: string): Promise<Document | null> =>
  get<Document>('fold-worker', path`/v1/streams/${stream}/documents/${kind}/${id}`).catch((refusal: Refusal) =>
    // A text that is too long for an id gets a 400, and a failed key a 409.
    [400, 404, 409].includes(refusal.status) ? null : Promise.reject(refusal),
  );

const isWhole = ({ next }: Found<Document>): boolean => next === null && !route().query.has('after');

/** Exact only if the list was read from its start to its end. */
function Count(props: { found: Found<Document>; source: List<Document>; matches: Matches; isNarrowed: boolean }) {
  const { found, source, matches, isNarrowed } = props;
  const [isCounting, setCounting] = useState(false);
  const [counting, setProgress] = useState('');
  const noun = isNarrowed ? 'matching document' : 'document';
  useEffect(() => {
    if (!isCounting) return;
    const stop = new AbortController();
    countAll(source, matches, stop.signal, (soFar) => setProgress(`Counting: ${count(soFar)} so far`))
      .then(
        (all) => setProgress(`${counted(all, noun)} at ${new Date().toLocaleTimeString('en-GB')}`),
        ({ message }: Refusal) => setProgress(`Not counted: ${message}`),
      )
      .finally(() => setCounting(false));
    return () => stop.abort();
  }, [isCounting]);
  const known = counted(found.items.length, noun);
  const soFar = found.items.length > 0 ? `At least ${known}` : `No ${noun} so far`;
  return (
    <div class="chips">
      <h2 aria-live="polite" data-fact="Count">
        <Text of={isWhole(found) ? known : counting || soFar} />
      </h2>
      {!isWhole(found) && (
        <button aria-disabled={isCounting} onClick={() => setCounting(true)}>
          Count all
        </button>
      )}
    </div>
  );
}

async function countAll(
  source: List<Document>,
  matches: Matches,
  signal: AbortSignal,
  report: (soFar: number) => void,
): Promise<number> {
  let all = 0;
  let after: string | null = null;
  do {
    report(all);
    const { items, next } = await source.page(after, READ_AT_ONCE);
    all += matches === null ? items.length : items.filter(matches).length;
    after = next;
  } while (after !== null && !signal.aborted);
  return all;
}

function Nothing({ found: { warning, next, read, failures }, isSearch }: { found: Searched; isSearch: boolean }) {
  if (warning || failures?.length) return null;
  if (next !== null) return <p class="empty">Nothing so far. The rest of the list has not been read.</p>;
  if (!isSearch) return <p class="empty">No such documents.</p>;
  return (
    <p class="empty">
      This text is not in the {counted(read, 'document')} searched. To compare a field, write a filter such as{' '}
      <code>{'{"customer":"Bo"}'}</code>.
    </p>
  );
}

function Grid({ found, placeOf: documentUrl }: { found: Found<Document>; placeOf: (id: string) => string }) {
  const { members, omitted } = useMemo(() => columnsOf(found.items.map(({ fields }) => recordOf(fields))), [found]);
  const cellOf = ({ fields }: Document, member: Member) => valueAt(recordOf(fields), member);
  // To sort a part of the list would show a wrong first row.
  const sort = isWhole(found) ? readSort() : null;
  const sortedBy = members.find((member) => pointerOf(member) === sort?.column);
  const ofSorted = (document: Document) => (sortedBy ? cellOf(document, sortedBy) : document.id);
  const all = sort && (sortedBy || sort.column === 'id') ? sorted(found.items, ofSorted, sort.sign) : found.items;
  const rows = all.slice(firstRow(all.length), firstRow(all.length) + ROWS);
  const columns = members.map((member) => {
    const types = rows.map((row) => typeOf(cellOf(row, member) ?? null));
    const isNumber = types.includes('number') && types.every((type) => type === 'number' || type === 'null');
    return { member, kind: isNumber ? 'number' : undefined };
  });
  const header = (column: string, name: string, kind?: string) =>
    sort === null ? (
      <th scope="col" class={kind} title={visible(column)}>
        <Text of={name} max={40} />
      </th>
    ) : (
      <SortHeader column={column} sort={sort} kind={kind}>
        <Text of={name} max={40} />
      </SortHeader>
    );
  return (
    <>
      <div class="grid" tabIndex={0} role="group" aria-label="Documents">
        <table>
          <thead>
            <tr>
              {header('id', 'Id')}
              {columns.map(({ member, kind }) => header(pointerOf(member), member.join('.') || '""', kind))}
            </tr>
          </thead>
          <tbody>
            {rows.map((row) => (
              <tr key={row.id}>
                <td>
                  <Link to={documentUrl(row.id)} text={idText(row.kind, row.id)} />
                </td>
                {columns.map(({ member, kind }) => (
                  <td class={kind}>
                    <Cell of={cellOf(row, member)} />
                  </td>
                ))}
              </tr>
            ))}
          </tbody>
        </table>
      </div>
      {omitted > 0 && <p class="note">No room for {counted(omitted, 'more field')}. Open a document to see all.</p>}
    </>
  );
}

function Cell({ of }: { of: unknown }) {
  if (of === undefined) return null;
  if (typeof of === 'string' && of !== '') return <Text of={of} max={CELL_CHARS} />;
  const [text, type] = [jsonText(of), typeOf(of)];
  const { length } = membersOf(of);
  const size = type === 'array' ? `[ ${counted(length, 'item')} ]` : `{ ${counted(length, 'field')} }`;
  return (
    <span class={`json-${type}`}>
      <Text of={length > 0 && text.length > 40 ? size : text} max={CELL_CHARS} />
    </span>
  );
}

export function OneDocument({ stream, kind, id }: { stream: string; kind: string; id: string }) {
  const place = path`/v1/streams/${stream}/documents/${kind}/${id}`;
  const columnsOf = (holder: string): Column<[string, Document['versions'][string]]>[] => [
    ['Field', ([field]) => <Text of={field} />],
    ['Op', ([, { seq }]) => <Link to={path`#/streams/${holder}/ops/${seq}`} text={`${seq}`} />, 'number'],
    ['Site', ([, { site }]) => `${site}`, 'number'],
    ['Lamport', ([, { lamport }]) => `${lamport}`, 'number'],
  ];
  return (
    <Loaded of={useLoad(() => exchange<Document>('GET', 'fold-worker', place), place)}>
      {({ body: { fields, versions, stream: holder = stream }, warning }) => (
        <div class="pair lopsided">
          <Card title={`${kind}/${idText(kind, id)}`}>
            <Warning of={warning} />
            <Json of={recordOf(fields)} />
          </Card>
          <Card title="Where the values come from">
            <Table rows={Object.entries(versions)} columns={columnsOf(holder)} empty="All partitions of the table." />
          </Card>
        </div>
      )}
    </Loaded>
  );
}
