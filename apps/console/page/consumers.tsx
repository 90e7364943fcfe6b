import { useContext } from 'preact/hooks';
import { describeStatus } from '@tidemark/wire/checks';
import type { ConsumerStatus, ParkedBatch } from '@tidemark/wire/responses';
import { call, exchange, list, path, whole, type Read } from './api.ts';
import { topicOf } from './names.ts';
import { Pager } from './pager.tsx';
import { ChangeButton } from './parked.tsx';
import { type Change, paced, route, Session, useLoad, useRight } from './state.ts';
import { count, counted } from './text.ts';
import { Badge, Card, type Column, Heading, Link, Loaded, Table, Text, Time } from './widgets.tsx';

type Consumer = Read<ConsumerStatus>;

type Parked = Read<ParkedBatch> & { readonly of: Consumer };

export const CONSUMERS = list<ConsumerStatus>('relay', '/v1/consumers', 'consumers', 'name');

const consumerUrl = ({ stream, name }: Consumer): string => path`/v1/streams/${stream}/consumers/${name}`;
const useAdmin = ({ stream }: Consumer): boolean => useRight('admin', topicOf(stream)?.tenant ?? null, stream);

export function Consumers() {
  const after = route().query.get('after');
  const page = useLoad(
    () => whole(CONSUMERS, after),
    after ?? '',
    ({ items }) => paced(items.length),
  );
  const parked = page.value?.items.flatMap((of) => of.parked.map((batch) => ({ ...batch, of }))) ?? [];
  return (
    <>
      <Heading title="Consumers">
        Named cursors of workers and webhooks. Lag counts the ops that are not done yet.
      </Heading>
      <Card>
        <Loaded of={page}>
          {({ items, next }) => (
            <Table
              rows={items}
              columns={COLUMNS}
              keyOf={consumerUrl}
              empty={next === null ? 'There are no consumers and no webhooks.' : 'Nothing so far.'}
            />
          )}
        </Loaded>
        <Pager part={page.value} />
      </Card>
      {parked.length > 0 && (
        <Card title="Parked batches">
          <Table
            rows={parked}
            columns={PARKED_COLUMNS}
            keyOf={({ of, last }) => `${consumerUrl(of)}/${last}`}
            empty=""
          />
        </Card>
      )}
    </>
  );
}

const COLUMNS: Column<Consumer>[] = [
  ['Stream', ({ stream }) => <Link to={path`#/streams/${stream}/ops`} text={stream} />],
  ['Name', ({ name }) => <Text of={name} />, 'short'],
  ['Kind', ({ kind }) => kind, 'short'],
  ['Cursor', ({ cursor }) => `${cursor}`, 'number'],
  ['Lag', ({ lag }) => count(lag), 'number'],
  ['Moved at', (consumer) => <Time of={consumer.moved_at} />],
  ['Holder', ({ holder }) => (holder === null ? 'none' : <Text of={holder.worker} />)],
  ['Trouble', (consumer) => <Trouble of={consumer} />, 'wide'],
  ['Actions', (consumer) => <Move of={consumer} />, 'actions'],
];

function Trouble({ of: { failure, parked } }: { of: Consumer }) {
  return (
    <>
      {parked.length > 0 && <Badge tone="bad">{parked.length} parked</Badge>}
      {failure !== null && (
        <p>
          {counted(failure.attempts, 'failed attempt')}, the last at <Time of={failure.at} />:{' '}
          <Text of={failure.reason} max={500} />
        </p>
      )}
    </>
  );
}

function Move({ of }: { of: Consumer }) {
  const { confirm } = useContext(Session);
  if (!useAdmin(of)) return null;
  return (
    <form
      class="go"
      onSubmit={(event) => {
        event.preventDefault();
        confirm(moveOf(of, BigInt(String(new FormData(event.currentTarget).get('cursor')))));
      }}
    >
      <input
        name="cursor"
        aria-label={`New cursor of ${of.name} of ${of.stream}`}
        placeholder="New cursor"
        pattern="[0-9]{1,19}"
        title="The last processed seq"
        size={10}
        autocomplete="off"
        required
      />
      <button>Move</button>
    </form>
  );
}

function moveOf(consumer: Consumer, cursor: bigint): Change {
  const { stream, name } = consumer;
  const ops =
    cursor > consumer.cursor
      ? `It skips the ops up to ${cursor} that it has not received yet.`
      : `It gets the ops after ${cursor}, including those already received.`;
  return {
    verb: 'Move',
    what: `${name} of ${stream} from ${consumer.cursor} to ${cursor}`,
    effect: `${ops} Its lease ends.`,
    async run() {
      await exchange('POST', 'relay', `${consumerUrl(consumer)}/move`, { body: `{"cursor":${cursor}}` });
      return `The cursor of ${name} was set to ${cursor}.`;
    },
  };
}

const PARKED_COLUMNS: Column<Parked>[] = [
  ['Stream', ({ of }) => <Text of={of.stream} />],
  ['Webhook', ({ of }) => <Text of={of.name} />, 'short'],
  [
    'Ops',
    ({ of, after, last }) => <Link to={path`#/streams/${of.stream}/ops/${last}`} text={`${after + 1n} to ${last}`} />,
  ],
  [
    'Status',
    ({ status, unsent, retry }) => `${unsent ?? describeStatus(status)}${retry ? ', a retry is waiting' : ''}`,
  ],
  ['Parked at', ({ at }) => <Time of={at} />],
  ['Actions', (batch) => <BatchButtons batch={batch} />, 'actions'],
];

function BatchButtons({ batch: { of, last } }: { batch: Parked }) {
  if (!useAdmin(of)) return null;
  const place = `${consumerUrl(of)}/parked/${last}`;
  const what = `batch ${last} of ${of.name} of ${of.stream}`;
  const retry: Change = {
    verb: 'Retry',
    what,
    effect: 'The relay retries it, out of order. It stays parked until the receiver accepts it.',
    run: () => call('POST', 'relay', `${place}/retry`).then(() => `Batch ${last} will be retried.`),
  };
  const drop: Change = {
    verb: 'Drop',
    what,
    effect: 'Its ops stay in the log, but the receiver never gets them unless you move the cursor back.',
    run: () => call('DELETE', 'relay', place).then(() => `Batch ${last} is dropped.`),
  };
  return (
    <>
      <ChangeButton change={retry} />
      <ChangeButton change={drop} />
    </>
  );
}
