import { get, list, path } from './api.ts';
import { type Op, opsBetween, opsOf, progressOf, seqOf } from './log.ts';
import { ParkedOps } from './parked.tsx';
import { route, useLoad } from './state.ts';
import { type Progress, Strip } from './streams.tsx';
import { count, jsonText, parseJson } from './text.ts';
import { Card, type Column, Facts, Go, Heading, Json, Link, Listing, Loaded, Search, Table, Text } from './widgets.tsx';

interface Document {
  readonly id: string;
  readonly fields: object;
  readonly versions: Record<string, { lamport: bigint; site: bigint; seq: bigint }>;
}

interface Watermark extends Omit<Progress, 'head' | 'lag_ops'> {
  readonly epoch: bigint;
}

const TABS = { ops: 'Ops', documents: 'Documents', parked: 'Parked ops' };

export function Stream({ stream }: { stream: string }) {
  const [, , tab = 'ops', first, id] = route().parts;
  return (
    <>
      <Heading title={stream} />
      <Summary stream={stream} />
      <nav class="tabs" aria-label="Stream">
        {Object.entries(TABS).map(([name, title]) => (
          <a href={path`#/streams/${stream}/${name}`} aria-current={name === tab && 'page'}>
            {title}
          </a>
        ))}
      </nav>
      {tab === 'ops' && (first === undefined ? <Ops stream={stream} /> : <OneOp stream={stream} seq={first} />)}
      {tab === 'documents' &&
        (id === undefined ? (
          <Documents stream={stream} chosen={first} />
        ) : (
          <OneDocument stream={stream} kind={first!} id={id} />
        ))}
      {tab === 'parked' && <ParkedOps stream={stream} />}
    </>
  );
}

function Summary({ stream }: { stream: string }) {
  const progress = useLoad(() => progressOf<Watermark>(stream));
  return (
    <Card>
      <Loaded of={progress}>
        {(one) => (
          <div class="summary">
            <Facts
              of={{
                Watermark: count(one.folded_through),
                Head: count(one.head),
                Lag: count(one.lag_ops),
                Holes: (
                  <Text
                    of={one.holes.map(({ from, to }) => (from === to ? from : `${from}–${to}`)).join(', ') || 'none'}
                    max={60}
                  />
                ),
                Epoch: count(one.epoch),
                ...(one.build && { 'Rebuilt through': count(one.build.folded_through) }),
              }}
            />
            <Strip {...one} />
          </div>
        )}
      </Loaded>
    </Card>
  );
}

const documentLink = (stream: string, { target_kind: kind, target_id: id }: Op['op']) => (
  <Link to={path`#/streams/${stream}/documents/${kind}/${id}`} text={`${kind}/${id}`} />
);

function Ops({ stream }: { stream: string }) {
  const columns: Column<Op>[] = [
    ['Seq', ({ seq }) => <Link to={path`#/streams/${stream}/ops/${seq}`} text={`${seq}`} />, 'short'],
    ['Document', ({ op }) => documentLink(stream, op)],
    ['Change', ({ op }) => <Text of={`${op.op_type} ${op.field}`} />],
    [
      'Value',
      ({ op }) => (
        <code>
          <Text of={op.value ?? ''} />
        </code>
      ),
      'wide',
    ],
  ];
  const textOf = ({ op }: Op) =>
    Object.values(op)
      .map((value) => (typeof value === 'string' ? value : jsonText(value)))
      .join('\n');
  return (
    <>
      <div class="tools">
        <Search label="Search ids, authors and values" />
        <Go label="Seq" name="seq" to={(seq) => path`#/streams/${stream}/ops/${seq.replace(/[,\s]/g, '')}`} />
      </div>
      <Card title="Newest first" aside={<Refresh />}>
        <Listing source={opsOf(stream)} columns={columns} textOf={textOf} empty="This stream has no ops." isStill />
      </Card>
    </>
  );
}

const Refresh = () => <button onClick={() => dispatchEvent(new Event('refresh'))}>Refresh</button>;

function OneOp({ stream, seq }: { stream: string; seq: string }) {
  const found = useLoad(async () => opsBetween(stream, seqOf(seq) - 1n, seqOf(seq)), seq, null);
  return (
    <Loaded of={found}>
      {([one]) =>
        one === undefined ? (
          <Card>
            <p class="empty">The log has no op at seq {seq}.</p>
          </Card>
        ) : (
          <div class="pair">
            <Card title={`Op ${seq}`}>
              <Json of={one.op} />
            </Card>
            <Card title="Value" aside={documentLink(stream, one.op)}>
              <Json of={parseJson(one.op.value ?? '') ?? one.op.value ?? null} />
            </Card>
          </div>
        )
      }
    </Loaded>
  );
}

function Documents({ stream, chosen }: { stream: string; chosen: string | undefined }) {
  // No store lists the kinds of a stream.
  const newest = useLoad(() => opsOf(stream).page(null, 200), '', null);
  const kinds = [...new Set([chosen ?? '', ...(newest.value?.items.map(({ op }) => op.target_kind) ?? [])])]
    .filter(Boolean)
    .sort();
  const kind = chosen ?? kinds[0];
  const placeOf = (one: string) => path`#/streams/${stream}/documents/${one}`;
  // The address that is shared must name the kind.
  if (chosen === undefined && kind !== undefined) location.replace(placeOf(kind));
  return (
    <>
      <div class="spread">
        <nav class="chips" aria-label="Kinds">
          {kinds.map((one) => (
            <a class="button" href={placeOf(one)} aria-current={one === kind && 'page'}>
              <Text of={one} max={60} />
            </a>
          ))}
        </nav>
        <Go label="Another kind" name="kind" to={placeOf} />
      </div>
      {chosen ? (
        <Kind key={chosen} stream={stream} kind={chosen} />
      ) : (
        <Card>
          <Loaded of={newest}>{() => <p class="empty">Enter a kind of documents.</p>}</Loaded>
        </Card>
      )}
    </>
  );
}

function Kind({ stream, kind }: { stream: string; kind: string }) {
  const placeOf = (id: string) => path`#/streams/${stream}/documents/${kind}/${id}`;
  const source = list<Document>('fold-worker', path`/v1/streams/${stream}/documents/${kind}`, 'documents', 'id', {
    where: route().query.get('where'),
  });
  const columns: Column<Document>[] = [
    ['Id', ({ id }) => <Link to={placeOf(id)} text={id} />],
    [
      'Fields',
      ({ fields }) => (
        <code>
          <Text of={jsonText(fields)} />
        </code>
      ),
      'wide',
    ],
  ];
  return (
    <>
      <div class="tools">
        <Search label="Search ids and fields" />
        <Search label='Condition: {"size":{"gte":2}}' name="where" verb="Filter" />
        <Go label="Document id" name="document" to={placeOf} />
      </div>
      <Card title="By id" aside={<Refresh />}>
        <Listing
          source={source}
          columns={columns}
          textOf={({ id, fields }) => `${id}\n${jsonText(fields)}`}
          empty="No such documents."
          isStill
        />
      </Card>
    </>
  );
}

function OneDocument({ stream, kind, id }: { stream: string; kind: string; id: string }) {
  const place = path`/v1/streams/${stream}/documents/${kind}/${id}`;
  const columns: Column<[string, Document['versions'][string]]>[] = [
    ['Field', ([field]) => <Text of={field} />],
    ['Op', ([, { seq }]) => <Link to={path`#/streams/${stream}/ops/${seq}`} text={`${seq}`} />, 'number'],
    ['Site', ([, { site }]) => `${site}`, 'number'],
    ['Lamport', ([, { lamport }]) => `${lamport}`, 'number'],
  ];
  return (
    <Loaded of={useLoad(() => get<Document>('fold-worker', place), place)}>
      {({ fields, versions }) => (
        <div class="pair">
          <Card title={`${kind}/${id}`}>
            <Json of={fields} />
          </Card>
          <Card title="Where the values come from">
            <Table rows={Object.entries(versions)} columns={columns} empty="No fields." />
          </Card>
        </div>
      )}
    </Loaded>
  );
}
