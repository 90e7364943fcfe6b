import { path } from './api.ts';
import { Search } from './filters.tsx';
import { Json } from './json.tsx';
import { type Op, headOf, opsBetween, opsOf, seqOf } from './log.ts';
import { route, useLoad } from './state.ts';
import { jsonText, parseJson } from './text.ts';
import { Card, type Column, Facts, Go, Link, Listing, Loaded, Text, Time } from './widgets.tsx';

const documentLink = (stream: string, { target_kind: kind, target_id: id }: Op['op']) => (
  <Link to={path`#/streams/${stream}/documents/${kind}/${id}`} text={`${kind}/${id}`} />
);

const plain = (value: unknown): string => (typeof value === 'string' ? value : jsonText(value));

export function Ops({ stream }: { stream: string }) {
  const columns: Column<Op>[] = [
    ['Seq', ({ seq }) => <Link to={path`#/streams/${stream}/ops/${seq}`} text={`${seq}`} />, 'short'],
    ['Time', ({ op }) => <Time of={op.wall_clock} />, 'short'],
    ['Document', ({ op }) => documentLink(stream, op)],
    ['Change', ({ op }) => <Text of={`${op.op_type} ${op.field}`} />],
    [
      'Value',
      ({ op }) => (
        <code class="line">
          <Text of={op.value ?? ''} />
        </code>
      ),
      'wide',
    ],
  ];
  const { query } = route();
  const isFollowed = !query.has('after') && !query.has('q');
  return (
    <>
      <div class="tools">
        <Search label="Search ids, authors and values" />
        <Go label="Seq" name="seq" to={(seq) => path`#/streams/${stream}/ops/${seq.replace(/[,\s]/g, '')}`} />
      </div>
      <Card title="Newest first" aside={!isFollowed && <Refresh />}>
        <Listing
          source={opsOf(stream)}
          columns={columns}
          textOf={({ op }) => Object.values(op).map(plain).join('\n')}
          empty="This stream has no ops."
          isStill={!isFollowed}
          stampOf={() => headOf(stream)}
        />
      </Card>
    </>
  );
}

const Refresh = () => <button onClick={() => dispatchEvent(new Event('refresh'))}>Refresh</button>;

export function OneOp({ stream, seq }: { stream: string; seq: string }) {
  const found = useLoad(async () => opsBetween(stream, seqOf(seq) - 1n, seqOf(seq)), seq, null);
  return (
    <Loaded of={found}>
      {([entry]) => {
        if (entry === undefined)
          return (
            <Card>
              <p class="empty">The log has no op at seq {seq}.</p>
            </Card>
          );
        const { value = null, ...envelope } = entry.op;
        const parsed = value === null ? null : parseJson(value);
        const facts = Object.entries(envelope).map(([name, member]) => [
          name,
          <Text of={plain(member)} max={Infinity} />,
        ]);
        return (
          <div class="pair lopsided">
            <Card
              title={parsed === undefined ? 'Value, which is not JSON' : 'Value'}
              aside={documentLink(stream, entry.op)}
            >
              <Json key={seq} of={parsed === undefined ? value : parsed} />
            </Card>
            <Card title={`Op ${seq}`}>
              <Facts of={Object.fromEntries(facts)} />
            </Card>
          </div>
        );
      }}
    </Loaded>
  );
}
