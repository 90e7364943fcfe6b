import type { Lease, Leases, Queue } from '@tidemark/wire/responses';
import { type List, type Refusal, get, list, path, type Read } from './api.ts';
import { Search } from './filters.tsx';
import { useLoad } from './state.ts';
import { bytes, count, counted, duration } from './text.ts';
import { Badge, Card, type Column, Heading, Link, Listing, Loaded, Table, Text } from './widgets.tsx';

const LISTED = list<Queue>('relay', '/v1/queues', 'queues', 'tenant');

export const QUEUES: List<Read<Queue>> = {
  key: LISTED.key,
  page: (after, limit) =>
    LISTED.page(after, limit).catch((error: Refusal) => {
      if (error.status === 404)
        error.message = 'This relay has no queues: point CONSOLE_RELAY_URL at one with RELAY_INTAKE=on.';
      throw error;
    }),
};

const QUEUE_COLUMNS: Column<Read<Queue>>[] = [
  ['Tenant', ({ tenant }) => <Text of={tenant} />],
  ['Budget', (queue) => <Budget {...queue} />, 'wide'],
  ['Waiting', ({ messages }) => count(messages), 'number'],
  ['Oldest', (queue) => (queue.messages === 0n ? '–' : duration(queue.oldest_ms)), 'number'],
  [
    'Dead letters',
    ({ tenant, dead_letters: letters }) =>
      letters === 0n ? '0' : <Link to={path`#/dead-letters/${tenant}`} text={count(letters)} />,
    'number',
  ],
  [
    'Lease term',
    ({ lease_term: term, messages }) =>
      term === 0n && messages > 0n ? <Badge tone="warn">never leased</Badge> : `${term}`,
    'number',
  ],
];

function Budget({ bytes: used, bytes_max: max }: Read<Queue>) {
  const share = used >= max ? 100n : (100n * used) / max;
  return (
    <div class="budget">
      <div class="strip">
        {used > 0n && <i class={share >= 80n ? 'hole' : 'folded'} style={{ flexBasis: `max(4px, ${share}%)` }} />}
      </div>
      {bytes(used)} of {bytes(max)}
    </div>
  );
}

export const Queues = () => (
  <>
    <Heading title="Queues">
      Each tenant has one. The relay that holds its lease drains it; the term changes with each new lease.
    </Heading>
    <div class="tools">
      <Search label="Search tenants" />
    </div>
    <Card>
      <Listing source={QUEUES} columns={QUEUE_COLUMNS} textOf={QUEUES.key} empty="No tenant has a queue yet." />
    </Card>
  </>
);

const LEASE_COLUMNS: Column<Read<Lease>>[] = [
  [
    'Name',
    ({ name }) => (
      <code>
        <Text of={name} />
      </code>
    ),
  ],
  [
    'Leased by',
    ({ owner, checkpoint }) =>
      owner === null ? (
        <Badge>{checkpoint === 'SHARD_END' ? 'ended' : 'nobody'}</Badge>
      ) : (
        <code>
          <Text of={owner} />
        </code>
      ),
  ],
  ['Owners so far', ({ epoch }) => count(epoch), 'number'],
];

export function Shards() {
  const feed = useLoad(() => get<Leases>('fold-worker', '/v1/fold/leases'), '', 5000);
  const of = (kind: Read<Lease>['kind']) => feed.value?.leases.filter((lease) => lease.kind === kind) ?? [];
  const workers = new Set(of('shard').flatMap(({ owner }) => owner ?? [])).size;
  return (
    <>
      <Heading title="Shards and leases">
        Which fold-worker follows which part of the log. The leases of relays are with the <a href="#/queues">queues</a>
        .
      </Heading>
      <Loaded of={feed}>
        {({ sharded }) =>
          sharded ? (
            <>
              <Card title="Shards" aside={<Badge>{counted(workers, 'worker')}</Badge>}>
                <Table
                  rows={of('shard')}
                  columns={LEASE_COLUMNS.toSpliced(2, 0, ['Checkpoint', ({ checkpoint }) => <code>{checkpoint}</code>])}
                  empty="No shard has been found yet."
                />
              </Card>
              <Card title="Census segments">
                <Table
                  rows={of('segment').filter(({ owner }) => owner !== null)}
                  columns={LEASE_COLUMNS}
                  empty="No worker is reading one."
                />
              </Card>
            </>
          ) : (
            <Card>
              <p class="empty">
                This log has no shards: every fold-worker receives every change. Only DynamoDB Streams is divided by
                leases.
              </p>
            </Card>
          )
        }
      </Loaded>
    </>
  );
}
