import { REIMPORT_FIX } from '@tidemark/kernel/texts';
import type { ProjectionStates, TableList } from '@tidemark/wire/responses';
import { exchange, path, search } from './api.ts';
import { valueAt } from './columns.ts';
import { type Document, documentsOf, stampOf } from './folded.ts';
import { opsBetween } from './log.ts';
import { topicOf } from './names.ts';
import { useChanging, useLoad } from './state.ts';
import { counted } from './text.ts';
import { formatVoidCommand, type IdRules } from './void-command.ts';
import { Card, type Column, Command, Link, Loaded, Table, Text } from './widgets.tsx';

const FAILED = '(failed) ';
/** The id of a failure that may concern any key. */
const ANY_KEY = '\u0001';
const SHOWN_MAX = 5;

/** The id of a document, as a person reads it. */
export const idText = (kind: string, id: string): string =>
  kind.startsWith(FAILED) && id === ANY_KEY ? 'any key' : id;

/** Shows the failures of a stream's projections, sources first. With `kind`, only those that concern this one. */
export function Failures(props: { stream: string; states: ProjectionStates | undefined; kind?: string }) {
  const { stream, states, kind: chosen } = props;
  const failed = states?.projections.filter((projection) => projection.failed) ?? [];
  const source = states?.projections.find(({ kind }) => kind === chosen)?.from;
  return failed
    .filter(({ kind }) => chosen === undefined || kind === chosen || kind === source)
    .map(({ kind, from }) => (
      <FailedKeys
        key={kind}
        stream={stream}
        kind={kind}
        followers={failed.filter((other) => other.from === kind).map((follower) => follower.kind)}
        hasFailedSource={failed.some((other) => other.kind === from)}
        canRebuild={states!.can_rebuild}
      />
    ));
}

/** Shows the first failures of a projection, wherever their keys are in its list. */
function FailedKeys(props: {
  stream: string;
  kind: string;
  followers: readonly string[];
  hasFailedSource: boolean;
  canRebuild: boolean;
}) {
  const { stream, kind, followers, hasFailedSource, canRebuild } = props;
  // A failed source fails any key of its followers, which the source's card says.
  const after = hasFailedSource ? ANY_KEY : null;
  const found = useChanging(
    () => stampOf(stream),
    () => documentsOf(stream, FAILED + kind).page(after, SHOWN_MAX + 1),
    `${hasFailedSource}`,
  );
  if (found.error)
    return (
      <Card title={`Failed keys of ${kind}`}>
        <Loaded of={found}>{() => null}</Loaded>
      </Card>
    );
  const { items = [] } = found.value ?? {};
  if (items.length === 0) return null;
  const shown = items.slice(0, SHOWN_MAX);
  const isAny = items[0]!.id === ANY_KEY;
  const howMany = items.length > SHOWN_MAX ? `more than ${SHOWN_MAX} failures` : counted(items.length, 'failure');
  const showAll = <a href={path`#/streams/${stream}/documents/${FAILED + kind}`}>Show all</a>;
  return (
    <div class="rejects bad" aria-label="Failed keys">
      <Card title={`The projection ${kind} has ${howMany}`} aside={showAll}>
        <FailureTable stream={stream} failures={shown} />
        <footer class="steps">
          <p>
            {isAny ? 'Any of its documents may be wrong.' : 'A failed key has no document, and takes no more events.'}
          </p>
          {followers.length > 0 && <p>This stops what follows it, for every key: {followers.join(', ')}.</p>}
          {canRebuild ? (
            <p>If the code is wrong, correct the projection {kind}, and deploy it.</p>
          ) : (
            <p>
              Ops were deleted from the log, so no rebuild can end this: correct the projection, and {REIMPORT_FIX}.
            </p>
          )}
          {canRebuild &&
            [...new Map(shown.map((failure) => [opUrlOf(stream, failure), failure]))].map(([url, failure]) => (
              <VoidStep key={url} stream={failure.stream ?? stream} seq={seqOf(failure)} />
            ))}
        </footer>
      </Card>
    </div>
  );
}

const seqOf = ({ versions }: Document): bigint => versions['body']!.seq;

/** In a split table, a failure names the partition that has its op. */
const opUrlOf = (stream: string, failure: Document): string =>
  path`#/streams/${failure.stream ?? stream}/ops/${seqOf(failure)}`;

export function FailureTable({ stream, failures }: { stream: string; failures: readonly Document[] }) {
  const member = ({ fields }: Document, name: string) => String(valueAt(fields, ['body', name]) ?? 'unreadable');
  const columns: Column<Document>[] = [
    ['Key', ({ kind, id }) => <Link to={path`#/streams/${stream}/documents/${kind}/${id}`} text={idText(kind, id)} />],
    ['Event', (failure) => <Link to={opUrlOf(stream, failure)} text={member(failure, 'event')} />],
    ['Reason', (failure) => <Text of={member(failure, 'reason')} max={1000} />, 'wide'],
  ];
  return <Table rows={failures} columns={columns} empty="" />;
}

function VoidStep({ stream, seq }: { stream: string; seq: bigint }) {
  const load = async () => {
    const [[found], table] = await Promise.all([opsBetween(stream, seq - 1n, seq), fetchIdRules(stream)]);
    return found?.op && formatVoidCommand(stream, found.op, table);
  };
  const { value: command } = useLoad(load, '', null);
  if (!command) return null;
  return (
    <p>
      If <Link to={path`#/streams/${stream}/ops/${seq}`} text={`the event at seq ${seq}`} /> is wrong, void it, which
      also takes it out of the totals. Confirm that only if it voids 1 event: <Command of={command} />
    </p>
  );
}

/** Undefined if ingest does not tell. The void needs no ingest, so its command is then made without the file. */
async function fetchIdRules(stream: string): Promise<IdRules | undefined> {
  const topic = topicOf(stream);
  if (topic === null) return undefined;
  const { tenant, table } = topic;
  const listed = await exchange<TableList>('GET', 'ingest', '/v1/tables?for=read', { tenant }).catch(() => null);
  return listed?.body.tables.find(({ name }) => name === table);
}

/** Returns the first failures of a projection whose key contains this text in lower case. */
export async function searchFailures(stream: string, kind: string, wanted: string): Promise<readonly Document[]> {
  const matches = ({ id }: Document) => id.toLowerCase().includes(wanted);
  return (await search(documentsOf(stream, FAILED + kind), null, matches)).items;
}
