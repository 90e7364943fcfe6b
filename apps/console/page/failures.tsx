import { REIMPORT_FIX } from '@tidemark/kernel/texts';
import { ownerOf } from '@tidemark/wire/partitions';
import type { ProjectionStates } from '@tidemark/wire/responses';
import { path, search, type Skipped } from './api.ts';
import { valueAt } from './columns.ts';
import { type Document, documentsOf, fetchIfExists, fetchTableFile, lastSeqOf, stampOf } from './folded.ts';
import { opsBetween } from './log.ts';
import { useChanging, useLoad } from './state.ts';
import { counted } from './text.ts';
import { formatVoidCommand } from './void-command.ts';
import { Card, type Column, Command, Link, Loaded, Table, Text } from './widgets.tsx';

const FAILED = '(failed) ';
/** The id of a failure that may concern any key. */
const ANY_KEY = '\u0001';
const SHOWN_MAX = 5;

/** The id of a document, as a person reads it. */
export const idText = (kind: string, id: string): string =>
  kind.startsWith(FAILED) && id === ANY_KEY ? 'any key' : id;

/** Returns the last good state of a failed key, with its reason. */
export const fetchFailure = (stream: string, kind: string, id: string): Promise<Document | null> =>
  fetchIfExists(stream, FAILED + kind, id);

/** Says that shown states may be wrong, by the first failure that their read has passed. */
export function Doubt({ subject, of: [first] }: { subject: string; of: readonly Skipped[] }) {
  if (first === undefined) return null;
  return (
    <p class="notice bad" role="alert">
      <b>
        <Text of={subject} max={1000} /> may be wrong
      </b>
      , because of the event <Text of={first.event ?? 'that cannot be read'} />: <Text of={first.reason} max={1000} />
    </p>
  );
}

/** A failed key is not in its list, so only the other failures concern the rows. */
export function ListDoubt({ of: failed }: { of: readonly Skipped[] }) {
  const doubts = failed.filter(({ key }) => key === null);
  const owners = [...new Set(doubts.map((doubt) => doubt.partition_key))];
  const areAll = owners.includes(undefined) || owners.length > SHOWN_MAX;
  return <Doubt subject={areAll ? 'These states' : `The states of ${owners.join(', ')}`} of={doubts} />;
}

/**
 * Shows the failures of a stream's projections, sources first. With `kind`, it shows only those that concern this one,
 * and first that of the key `id`, or in its source that of its partition key.
 */
export function Failures(props: { stream: string; states: ProjectionStates | undefined; kind?: string; id?: string }) {
  const { stream, states, kind: chosen, id } = props;
  const failed = states?.projections.filter((projection) => projection.failed) ?? [];
  const source = states?.projections.find(({ kind }) => kind === chosen)?.from;
  return failed
    .filter(({ kind }) => chosen === undefined || kind === chosen || kind === source)
    .map(({ kind, from }) => (
      <FailedKeys
        key={kind}
        stream={stream}
        kind={kind}
        id={id && kind !== chosen ? ownerOf(id) : id}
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
  id: string | undefined;
  followers: readonly string[];
  hasFailedSource: boolean;
  canRebuild: boolean;
}) {
  const { stream, kind, id, followers, hasFailedSource, canRebuild } = props;
  // A failed source fails any key of its followers, which the source's card says.
  const after = hasFailedSource ? ANY_KEY : null;
  const load = async () => {
    const { items } = await documentsOf(stream, FAILED + kind).page(after, SHOWN_MAX + 1);
    const own = id === undefined ? null : await fetchFailure(stream, kind, id);
    return own === null ? items : [own, ...items.filter((other) => other.id !== id)];
  };
  const found = useChanging(() => stampOf(stream), load, `${hasFailedSource}`);
  if (found.error)
    return (
      <Card title={`Failed keys of ${kind}`}>
        <Loaded of={found}>{() => null}</Loaded>
      </Card>
    );
  const items = found.value ?? [];
  if (items.length === 0) return null;
  const shown = items.slice(0, SHOWN_MAX);
  const isAny = items.some((failure) => failure.id === ANY_KEY);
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
          {followers.length > 0 && <p>The states of what follows it may be wrong: {followers.join(', ')}.</p>}
          {canRebuild ? (
            <p>If the code is wrong, correct the projection {kind}, and deploy it.</p>
          ) : (
            <p>
              Ops were deleted from the log, so no rebuild can end this: correct the projection, and {REIMPORT_FIX}.
            </p>
          )}
          {canRebuild &&
            [...new Map(shown.map((failure) => [opUrlOf(stream, failure), failure]))].map(([url, failure]) => (
              <VoidStep key={url} stream={failure.stream ?? stream} seq={lastSeqOf(failure)} />
            ))}
        </footer>
      </Card>
    </div>
  );
}

/** In a split table, a failure names the partition that has its op. */
const opUrlOf = (stream: string, failure: Document): string =>
  path`#/streams/${failure.stream ?? stream}/ops/${lastSeqOf(failure)}`;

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
    // The void needs no ingest, so its command is made without the file if ingest does not tell.
    const [[found], table] = await Promise.all([opsBetween(stream, seq - 1n, seq), fetchTableFile(stream)]);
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

/** Returns the first failures of a projection whose key contains this text in lower case. */
export async function searchFailures(stream: string, kind: string, wanted: string): Promise<readonly Document[]> {
  const matches = ({ id }: Document) => id.toLowerCase().includes(wanted);
  return (await search(documentsOf(stream, FAILED + kind), null, matches)).items;
}
