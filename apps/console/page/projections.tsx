import type { Watermark } from '@tidemark/wire/responses';
import { get, path } from './api.ts';
import { valueAt } from './columns.ts';
import { type Document, documentsOf, stampOf } from './folded.ts';
import { useChanging, useLoad } from './state.ts';
import { counted } from './text.ts';
import { Card, type Column, Link, Loaded, Table, Text } from './widgets.tsx';

const PROJECTION = '(projection) ';
/** The id of a failure that may concern any key. */
const ANY_KEY = '\u0001';
const SHOWN_MAX = 5;
const EVERY_MS = 5000;

/** The kinds of a stream's projections. One whose keys have all failed has no documents, but is among these. */
export function useProjections(stream: string): string[] {
  const mark = useLoad(() => get<Watermark>('fold-worker', path`/v1/streams/${stream}/watermark`), stream, EVERY_MS);
  const names = Object.keys(mark.value?.revisions ?? {});
  return names.filter((name) => name.startsWith(PROJECTION)).map((name) => name.slice(PROJECTION.length));
}

/** Shows the first failures of a projection, wherever their keys are in its list. */
export function FailedKeys({ stream, kind }: { stream: string; kind: string }) {
  const failures = `(failed) ${kind}`;
  const found = useChanging(
    () => stampOf(stream),
    () => documentsOf(stream, failures).page(null, SHOWN_MAX + 1),
    kind,
  );
  if (found.error)
    return (
      <Card title={`Failed keys of ${kind}`}>
        <Loaded of={found}>{() => null}</Loaded>
      </Card>
    );
  const { items = [] } = found.value ?? {};
  if (items.length === 0) return null;
  const all = path`#/streams/${stream}/documents/${failures}`;
  const member = ({ fields }: Document, name: string) => String(valueAt(fields, ['body', name]) ?? 'unreadable');
  const opUrl = ({ versions }: Document) => path`#/streams/${stream}/ops/${versions['body']!.seq}`;
  const columns: Column<Document>[] = [
    ['Key', ({ id }) => (id === ANY_KEY ? 'any key' : <Link to={all + path`/${id}`} text={id} />)],
    ['Event', (failure) => <Link to={opUrl(failure)} text={member(failure, 'event')} />],
    ['Reason', (failure) => <Text of={member(failure, 'reason')} max={1000} />, 'wide'],
  ];
  const isAny = items[0]!.id === ANY_KEY;
  const howMany = items.length > SHOWN_MAX ? `more than ${SHOWN_MAX} failures` : counted(items.length, 'failure');
  return (
    <div class="rejects bad" aria-label="Failed keys">
      <Card title={`The projection ${kind} has ${howMany}`} aside={<a href={all}>Show all</a>}>
        <Table rows={items.slice(0, SHOWN_MAX)} columns={columns} empty="" />
        <footer>
          <span>
            {isAny ? 'Any of its documents may be wrong.' : 'A failed key has no document, and takes no more events.'}{' '}
            Correct the projection and raise its revision, or void the event.
          </span>
        </footer>
      </Card>
    </div>
  );
}
